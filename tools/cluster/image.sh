#!/usr/bin/env bash
# image.sh: builds the product image from prebuilt binaries, without a registry, and writes it as an archive for
# `cluster load-image`.
#
#   image.sh <directory with bizra-image> <image name> <archive.tar>
#
# The base image uses this machine's distribution, so that the binaries run with the C library they were linked against.
# It consists of a few packages that apt downloads and verifies, and has no shell. BASE_IMAGE selects another base image
# that buildah can reach.
set -euo pipefail
# The image runs without root, so its files must be readable by all.
umask 022
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../.." && pwd)
cache=${BIZRA_CACHE:-$HOME/.cache/bizra}

fail() { echo "image.sh: $*" >&2; exit 1; }
[[ $# -eq 3 ]] || fail "usage: image.sh <directory with bizra-image> <image name> <archive.tar>"
binaries=$1 name=$2 archive=$3
program=$binaries/bizra-image
[[ -f $program ]] || fail "no bizra-image in $binaries; build it with make image"
[[ $name == */*:* ]] || fail "$name has no registry part or no tag; use one like localhost/bizra:dev"
command -v buildah >/dev/null || fail "no buildah; run scripts/packages.sh tools/cluster/packages.txt"
[[ $(id -u) -eq 0 ]] || fail "needs root; run this with sudo"
mkdir -p "$cache/image" "$(dirname "$archive")"

# One build runs at a time, because buildah's storage and the cached base image are shared.
exec 9>"$cache/image/lock"
flock 9

# Only packages that the Dockerfile's default base has too, so that no test depends on a file that the shipped image lacks.
packages=(base-files libc6 libgcc-s1 libstdc++6 tzdata)
recipe=$(sha256sum <"${BASH_SOURCE[0]}" | cut -c 1-16)
key=$(sha256sum "$program" "$root/Dockerfile" | awk '{print $1}' |
    { cat; echo "$recipe $name ${BASE_IMAGE:-}"; } | sha256sum | cut -c 1-32)
if [[ -f $archive && -f $archive.key && $(<"$archive.key") == "$key $(stat -c '%s %Y' "$archive")" ]]; then
    exit 0
fi

log=$cache/image/build.log
: >"$log"
# Separate storage leaves the machine's images untouched. chroot isolation and vfs need no kernel module or daemon.
buildah=(buildah --root "$cache/image/storage" --runroot "$cache/image/run" --storage-driver vfs)
quietly() { "$@" >>"$log" 2>&1 || { tail -n 20 "$log" >&2; fail "'$1 ${*:2:3} ...' failed; the full output is in $log"; }; }

work=$(mktemp -d "$cache/image/work.XXXXXX")
trap 'rm -rf "$work"' EXIT

# unpack_base DIRECTORY: unpacks the files of the base image.
unpack_base() {
    mkdir "$work/packages"
    # Use this machine's package lists, and update them only if the download fails.
    (cd "$work/packages" && { apt-get download "${packages[@]}" || { apt-get update && apt-get download "${packages[@]}"; }; }) >>"$log" 2>&1 ||
        fail "apt-get cannot download ${packages[*]} (see $log); set BASE_IMAGE to a base image that buildah can reach"
    for package in "$work"/packages/*.deb; do
        dpkg-deb --extract "$package" "$1"
    done
    # Do the work of the packages' install scripts, which did not run.
    printf 'root:x:0:0:root:/:/sbin/nologin\n' >"$1/etc/passwd"
    printf 'root:x:0:\n' >"$1/etc/group"
    mkdir -p "$1/tmp" && chmod 1777 "$1/tmp"
    rm -rf "$1"/usr/share/{doc,info,lintian,locale,man} "$1"/usr/lib/*/gconv "$1"/usr/share/zoneinfo/right
}

base=${BASE_IMAGE:-}
if [[ -z $base ]]; then
    # shellcheck disable=SC1091
    . /etc/os-release
    base=localhost/${ID:-debian}:${VERSION_CODENAME:-base}
    tag=$base-$recipe
    if ! "${buildah[@]}" inspect --type image "$tag" >/dev/null 2>&1; then
        echo "building the base image $base" >&2
        command -v dpkg-deb >/dev/null || fail "this system is not based on Debian; set BASE_IMAGE to a base image that buildah can reach"
        mkdir "$work/base"
        chmod 755 "$work/base"
        unpack_base "$work/base"
        printf 'FROM scratch\nCOPY . /\n' >"$work/base.Dockerfile"
        quietly "${buildah[@]}" bud --isolation chroot --file "$work/base.Dockerfile" --tag "$tag" "$work/base"
        quietly "${buildah[@]}" tag "$tag" "$base"
    fi
    base=$tag
fi

# A development build links RocksDB, OpenSSL and zstd dynamically, whereas the release build contains them.
mapfile -t libraries < <(ldd "$program" | awk '$2 == "=>" && $1 !~ /^lib(c|m|dl|rt|pthread|gcc_s|stdc\+\+)\.so/ {print $3}')
if [[ ${#libraries[@]} -gt 0 ]]; then
    mkdir "$work/libraries"
    cp "${libraries[@]}" "$work/libraries/"
    printf 'FROM %s\nCOPY . /usr/lib/\n' "$base" >"$work/libraries.Dockerfile"
    quietly "${buildah[@]}" bud --isolation chroot --pull=false --file "$work/libraries.Dockerfile" --timestamp 0 --tag "$base-libraries" "$work/libraries"
    base+=-libraries
fi

echo "building the image $name" >&2
"$root/image/lay-out.sh" "$program" "$work/context/prebuilt"
cp /etc/ssl/certs/ca-certificates.crt "$work/context/"
quietly "${buildah[@]}" bud --isolation chroot --pull=false --file "$root/Dockerfile" --build-arg "BASE_IMAGE=$base" \
    --build-arg BINARIES=prebuilt --timestamp 0 --tag "$name" "$work/context"
rm -f "$archive" "$archive.key"
quietly "${buildah[@]}" push "$name" "docker-archive:$archive.new:$name"
mv "$archive.new" "$archive"
# Remove older images to save space. An interrupted build leaves containers that still reference them.
"${buildah[@]}" rm --all >>"$log" 2>&1 && "${buildah[@]}" rmi --prune >>"$log" 2>&1 || true
echo "$key $(stat -c '%s %Y' "$archive")" >"$archive.key"
echo "wrote $archive ($(($(stat -c %s "$archive") >> 20)) MiB)" >&2
