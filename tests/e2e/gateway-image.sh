#!/usr/bin/env bash
# gateway-image.sh: builds localhost/bizra-edge:dev with Envoy, its rate-limit service and Redis from
# tools/servers/edge/build.sh, and loads it into every node of the embedded cluster. Each has a public image, but the tests use
# no registry.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../.." && pwd)
. "$root/scripts/cached.sh"
programs=$("$root/tools/servers/edge/build.sh")

# build ARCHIVE
build() {
    work=$(mktemp -d "$1.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    files=$work/files
    mkdir -p "$files"/{bin,usr/local/bin,etc/ssl/certs,tmp}
    cp "$programs/ratelimit" "$files/bin/"
    cp "$programs/envoy" "$files/usr/local/bin/"
    cp --dereference "$programs/redis-server" "$files/usr/local/bin/redis-server"
    # The image has no ld.so.cache, so the libraries must be in a directory that the loader searches by default.
    dependencies=$(ldd "$programs/envoy" "$programs/redis-server")
    awk '/=> \// {print $3}' <<<"$dependencies" | sort -u | xargs install -D --target-directory "$files/usr/lib"
    loader=$(awk '$1 ~ /^\/.*ld-linux/ {print $1; exit}' <<<"$dependencies")
    install -D "$loader" "$files$loader"
    cp /etc/ssl/certs/ca-certificates.crt "$files/etc/ssl/certs/"
    printf 'root:x:0:0:root:/:/sbin/nologin\nbizra:x:65532:65532:bizra:/:/sbin/nologin\n' >"$files/etc/passwd"
    # An image is only a manifest, a configuration and a layer, so tar is enough to build it.
    tar --create --file "$work/layer.tar" --directory "$files" --owner=0 --group=0 --numeric-owner --sort=name --mtime=@0 .
    layer=$(sha256sum "$work/layer.tar" | cut -d ' ' -f 1)
    architecture=$(dpkg --print-architecture)
    printf '{"architecture":"%s","os":"linux","config":{"Env":["PATH=/usr/local/bin:/bin"]},"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
        "$architecture" "$layer" >"$work/config.json"
    printf '[{"Config":"config.json","RepoTags":["localhost/bizra-edge:dev"],"Layers":["layer.tar"]}]' >"$work/manifest.json"
    tar --create --file "$1" --directory "$work" manifest.json config.json layer.tar
}

archive=$({ echo "$programs"; cat "$here/gateway-image.sh"; } | cached edge-image build)
"$root/scripts/as-root.sh" "${BIZRA_CLUSTER_BIN:-$("$root/tools/cluster/build.sh")}/cluster" load-image "$archive"
