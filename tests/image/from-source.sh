#!/usr/bin/env bash
# from-source.sh ARCHIVE TOOLCHAIN: builds the Dockerfile with buildah. It writes the image to ARCHIVE, and the release's
# tools to the directory `from-source-tools` beside it. Needs root.
#
# No registry is needed: debian-base.sh makes the base image. The builder image adds the Rust directory TOOLCHAIN, this
# machine's CA certificates, and only packages that rust:bookworm has too.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. scripts/on-exit.sh
archive=$1 toolchain=$2
name=${BIZRA_IMAGE:-localhost/bizra:dev}
tools=$(dirname "$archive")/from-source-tools
# If this build fails, no test may pass with the previous image.
rm -rf "$archive" "$tools"

base=$(tests/image/debian-base.sh)

mkdir -p "$(dirname "$archive")"
work=$(mktemp -d "$archive.XXXXXX")
on_exit 'rm -rf --one-file-system "$work"'
# buildah keeps the Dockerfile's cache mounts under TMPDIR. Delete this directory for a cold build.
mounts=${BIZRA_CACHE:-$HOME/.cache/bizra}/dockerfile
mkdir -p "$mounts"
buildah=(env "TMPDIR=$mounts" buildah --root "$work/storage" --runroot "$work/run" --storage-driver vfs)
build=("${buildah[@]}" bud --isolation chroot --pull=false)

printf 'FROM scratch\nCOPY . /\n' >"$work/base.Dockerfile"
"${build[@]}" --file "$work/base.Dockerfile" --tag localhost/base "$base"

mkdir "$work/builder"
cp -a "$toolchain" "$work/builder/rust"
cp /etc/ssl/certs/ca-certificates.crt "$work/builder/"
cat >"$work/builder/Dockerfile" <<'DOCKERFILE'
FROM localhost/base
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates g++ gcc libc6-dev make perl
COPY rust /usr/local/rust
COPY ca-certificates.crt /usr/local/share/ca-certificates/host.crt
RUN update-ca-certificates
ENV CARGO_HOME=/usr/local/cargo
ENV PATH=/usr/local/rust/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
DOCKERFILE
"${build[@]}" --tag localhost/builder "$work/builder"

build+=(--build-arg BASE_IMAGE=localhost/base --build-arg BUILDER_IMAGE=localhost/builder)
"${build[@]}" --target tools --output "type=local,dest=$tools" .
# buildah makes the directory private to root, but `make release` runs as the user.
chmod 755 "$tools"
"$tools/bizra-node" --version
"$tools/kubectl-bizra" --version

"${build[@]}" --tag "$name" .
"${buildah[@]}" push "$name" "docker-archive:$work/image.tar:$name"
mv "$work/image.tar" "$archive"
