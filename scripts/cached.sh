# shellcheck shell=bash
# cached.sh: sourced by scripts that build or download programs for tests and checks.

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

# cached_python_packages NAME REQUIREMENTS: prints the directory that holds the packages pinned in the file REQUIREMENTS.
cached_python_packages() {
    local requirements=$2 tools=${BIZRA_CACHE:-$HOME/.cache/bizra}/tools
    command -v python3 >/dev/null || { echo "${0##*/}: python3 is not installed; install it and pip" >&2; exit 1; }
    { python3 --version; cat "$requirements"; } | BIZRA_CACHE=$tools cached "$1" install_requirements
}
install_requirements() {
    echo "installing $requirements into ${1%.new}" >&2
    PIP_ROOT_USER_ACTION=ignore python3 -m pip install --quiet --no-deps --only-binary :all: --require-hashes \
        --requirement "$requirements" --target "$1" >&2 ||
        { echo "${0##*/}: pip could not install $requirements; see the error above" >&2; exit 1; }
}

# A failed build must also stop `$(cached ...)`, or its partial result would be cached.
shopt -s inherit_errexit
