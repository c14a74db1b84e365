# shellcheck shell=bash
# download.sh: functions that download published builds into a directory, without installing them on the machine. On
# failure they print the reason and return 1, so that the caller can fall back to a source build.
download_scripts=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

# conda_pins SET: prints the lines of conda-packages.txt that belong to this set.
conda_pins() { awk -v set="$1" '$1 == set' "$download_scripts/conda-packages.txt"; }

# can_download_conda: succeeds if the pinned packages are available to this machine.
can_download_conda() { command -v micromamba >/dev/null && [[ $(uname -sm) == "Linux x86_64" ]]; }

# download_conda SET DIRECTORY [OPTION...]: installs the pinned packages of a set and verifies their checksums. The
# options are passed to micromamba.
download_conda() {
    local set=$1 prefix=$2 specs output name version build sum
    can_download_conda || { echo "downloading $set needs micromamba on x86-64 Linux" >&2; return 1; }
    mapfile -t specs < <(conda_pins "$set" | awk '{print $2 "==" $3 "=" $4}')
    output=$(micromamba create --yes --quiet --no-rc --prefix "$prefix" --override-channels --channel conda-forge "${@:3}" "${specs[@]}" 2>&1) ||
        { printf '%s\nmicromamba could not download %s\n' "$(tail -n 20 <<<"$output")" "${specs[*]}" >&2; return 1; }
    # micromamba verifies each archive against the checksum that it records here.
    while read -r _ name version build sum; do
        grep -qE "^ {0,4}\"sha256\": \"$sum\"" "$prefix/conda-meta/$name-$version-$build.json" ||
            { echo "the checksum of $name $version differs from the one in scripts/conda-packages.txt" >&2; return 1; }
    done < <(conda_pins "$set")
}

# has_nodejs: succeeds if the machine has npm and a Node.js that can run the TypeScript SDK's tests.
has_nodejs() { command -v npm >/dev/null && printf 'v26\n%s\n' "$(node --version)" | sort --check=quiet --version-sort; }

# debian_version PACKAGE: prints the version that apt would install, or nothing.
debian_version() { LC_ALL=C apt-cache policy "$1" 2>/dev/null | sed -n '/(none)/d; s/.*Candidate: //p'; }

# download_debian DIRECTORY PACKAGE...: unpacks packages of this machine's distribution, which apt verifies. Installing
# them would start servers.
download_debian() {
    local directory=$1 output archive
    shift
    command -v apt-get >/dev/null || { echo "downloading $* needs apt; install the equivalent packages of your distribution" >&2; return 1; }
    mkdir -p "$directory"
    # The package lists of a new machine are outdated or missing.
    output=$(cd "$directory" && { apt-get download "$@" || { "$download_scripts/as-root.sh" apt-get update && apt-get download "$@"; }; } 2>&1) ||
        { printf '%s\napt-get could not download %s\n' "$(tail -n 20 <<<"$output")" "$*" >&2; return 1; }
    for archive in "$directory"/*.deb; do
        dpkg-deb --extract "$archive" "$directory" && rm "$archive" || return
    done
}
