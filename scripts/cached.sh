# cached.sh: sourced by scripts that make programs for tests, each once.

# cached NAME BUILD <SOURCES: prints where the cache has NAME as it is made from these sources. `BUILD PATH` makes it first if it is not
# there: a file or a folder.
cached() {
    local cache=${BIZRA_CACHE:-$HOME/.cache/bizra} name=$1 build=$2 target
    target=$cache/$name-$(sha256sum | cut -c 1-16)
    if [[ ! -e $target ]]; then
        mkdir -p "$cache"
        # One build at a time; whoever waited finds the work done. The lock goes with the process, however that ends.
        exec 9>"$cache/$name-build.lock"
        flock 9
        if [[ ! -e $target ]]; then
            rm -rf "$target.new"
            "$build" "$target.new"
            mv "$target.new" "$target"
        fi
        # Those of older sources that nobody asked for in a week.
        find "$cache" -maxdepth 1 -regextype posix-extended -regex ".*/$name-[0-9a-f]{16}(\.new)?" -mtime +7 -exec rm -rf {} +
    fi
    touch "$target"
    echo "$target"
}
