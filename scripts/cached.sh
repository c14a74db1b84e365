# shellcheck shell=bash
# cached.sh: sourced by scripts that build or download programs for tests.

# cached NAME BUILD <SOURCES: prints the path of the cache entry for NAME and these sources. If there is no such entry,
# `BUILD PATH` creates it first, as a file or a directory.
cached() {
    local cache=${BIZRA_CACHE:-$HOME/.cache/bizra} name=$1 build=$2 target
    target=$cache/$name-$(sha256sum | cut -c 1-16)
    if [[ ! -e $target ]]; then
        mkdir -p "$cache"
        # One build runs at a time; a process that waited reuses the entry. The lock is released on any exit.
        exec 9>"$cache/$name-build.lock"
        flock 9
        if [[ ! -e $target ]]; then
            rm -rf "$target.new"
            "$build" "$target.new"
            mv "$target.new" "$target"
        fi
        # Removes the entries for older sources that were not used for a week.
        find "$cache" -maxdepth 1 -regextype posix-extended -regex ".*/$name-[0-9a-f]{16}(\.new)?" -mtime +7 ! -path "$target" -exec rm -rf {} +
    fi
    touch "$target"
    echo "$target"
}
# A failed build must also stop `$(cached ...)`, or its partial result would be cached.
shopt -s inherit_errexit
