# fetched.sh: sourced by scripts that have micromamba fetch programs for tests, each once. It needs cached.sh.

# fetched NAME PACKAGE...: prints the folder of the programs of these packages of conda-forge. Nothing is said when they are there.
fetched() {
    local name=$1 packages=("${@:2}") folder
    command -v micromamba >/dev/null || { echo "install micromamba, which fetches ${packages[*]}" >&2; return 1; }
    fetch() {
        echo "fetching ${packages[*]}" >&2
        micromamba create --yes --quiet --no-rc --prefix "$1" --override-channels --channel conda-forge "${packages[@]}" >"$1.log" 2>&1 ||
            { tail -n 20 "$1.log" >&2; echo "micromamba could not fetch ${packages[*]}; the whole output is in $1.log" >&2; exit 1; }
        rm -f "$1.log"
    }
    folder=$(cached "$name" fetch <<<"${packages[*]}") && echo "$folder/bin"
}
