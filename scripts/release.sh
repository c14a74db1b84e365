#!/usr/bin/env bash
# release.sh: writes the release artifacts other than the image to OUT (default: dist/): the chart, a single-file
# manifest, the CRDs, the command-line tools, SBOMs and checksums.
#
# IMAGE is the pushed image, by digest. docs/development/releasing.md describes the optional variables.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cd "$root"
. scripts/cached.sh

# The version in the Dockerfile's builder. docs/install.md promises that the tools run with it.
GLIBC_OLDEST=2.36

fail() { echo "release.sh: $*" >&2; exit 1; }
warn() { echo "release.sh: WARNING: $*" >&2; }
image=${IMAGE:-} programs=${PROGRAMS:-} out=${OUT:-$root/dist}
[[ $image =~ ^(([^/@[:space:]]+/)?[a-z0-9][a-z0-9._/-]*)(:[A-Za-z0-9._-]+)?@sha256:[0-9a-f]{64}$ ]] ||
    fail "IMAGE must name the pushed image by its digest, as in registry.example.com/bizra@sha256:…; \`docker push\` prints it"
repository=${BASH_REMATCH[1]}
version=$(scripts/lint-version.sh --print)
[[ ${VERSION:-$version} == "$version" ]] ||
    fail "VERSION is $VERSION, but the programs report $version; omit VERSION, or change the version in Cargo.toml"
[[ $programs != no || -z ${DOWNLOADS:-} ]] || fail "the krew manifest needs the plugin; omit DOWNLOADS or PROGRAMS=no"
[[ ${PARTS:-} == no || -e .git ]] || fail "the SBOMs need a Git checkout; clone the repository, or omit them with PARTS=no"
# Packaging needs no cluster, but some kubectl wrappers ask the current one for its version.
export KUBECONFIG=/dev/null
if ! command -v helm >/dev/null || ! command -v kubectl >/dev/null; then
    PATH=$PATH:${BIZRA_CLUSTER_BIN:-$(tools/cluster/build.sh control-plane)}
fi
work=$(mktemp -d)
trap 'rm -rf -- "$work"' EXIT
mkdir -p "$out" "$work/made"

cp -r charts/bizra-operator "$work/chart"
sed -i "s#^  repository: .*#  repository: $repository#; s#^  tag: .*#  tag: \"\"#; s#^  digest: .*#  digest: ${image#*@}#" "$work/chart/values.yaml"
helm package "$work/chart" --destination "$work/made" >/dev/null
kubectl kustomize crds >"$work/made/crds.yaml"
kubectl kustomize config/default | sed "s#localhost/bizra:dev#$image#" >"$work/made/install.yaml"
[[ $(sed -nE 's/^[ -]*image: (.+)/\1/p' "$work/made/install.yaml" | sort -u) == "$image" ]] ||
    fail "install.yaml refers to another image than IMAGE; restore localhost/bizra:dev in config/"

if [[ ${PARTS:-} != no ]]; then
    cyclonedx_version=0.5.10
    install_cyclonedx() {
        echo "compiling cargo-cyclonedx $cyclonedx_version" >&2
        cargo install --quiet --debug --locked --config profile.dev.debug=false --root "$1" "cargo-cyclonedx@$cyclonedx_version" >&2
    }
    command -v cargo-cyclonedx >/dev/null || PATH=$PATH:$(cached cargo-cyclonedx install_cyclonedx <<<"$cyclonedx_version")/bin
    # Work on a copy, because cargo-cyclonedx writes its output next to each Cargo.toml.
    mkdir "$work/source"
    git ls-files -z | tar --create --null --files-from - | tar --extract --directory "$work/source"
    (cd "$work/source" && cargo cyclonedx --quiet --format json --describe binaries --features bizra-image/all-stores)
    # The image has one program with several names. The node's archive has the same program.
    for name in bizra-node bizra-operator bizra-projection; do
        cp "$work/source/image/bizra-image_bin.cdx.json" "$work/made/$name.cdx.json"
    done
    if [[ $programs != no ]]; then
        cp "$work/source/image/bizra-image_bin.cdx.json" "$work/made/bizra-node-cli.cdx.json"
        cp "$work/source/operator/kubectl-bizra_bin.cdx.json" "$work/made/kubectl-bizra.cdx.json"
    fi
fi

# build_tools ARCHITECTURE DIRECTORY: compiles the tools in the Dockerfile's builder, which reuses the image's build.
build_tools() {
    local builder
    if docker buildx version &>/dev/null; then
        builder=(docker buildx build --platform "linux/$1")
    elif command -v buildah >/dev/null; then
        # With --platform, buildah 1.28 would also look for a builder image of that architecture.
        builder=(buildah bud --build-arg "TARGETARCH=$1")
    else
        fail "the tools are built with docker buildx or buildah; install one, or set PROGRAMS"
    fi
    "${builder[@]}" ${BIZRA_COMMIT:+--build-arg "BIZRA_COMMIT=$BIZRA_COMMIT"} \
        --target tools --output "type=local,dest=$2" . >&2
}

# check_portable PROGRAM: warns if the program would not start on every system that the manual names.
check_portable() {
    local needs glibc
    local remedy="omit PROGRAMS, so that the Dockerfile builds it"
    needs=$(readelf --dynamic --version-info --wide "$1")
    [[ $needs != *librocksdb* ]] || warn "${1#"$work"/} needs this machine's RocksDB; $remedy"

    glibc=$({ echo "$GLIBC_OLDEST"; sed -nE 's/.*Name: GLIBC_([0-9.]+).*/\1/p' <<<"$needs"; } | sort --version-sort | tail -n 1)
    [[ $glibc == "$GLIBC_OLDEST" ]] || warn "${1#"$work"/} needs glibc $glibc, but the manual promises $GLIBC_OLDEST; $remedy"
}

# archive_name PROGRAM ARCHITECTURE
archive_name() { echo "$1-$version-linux-$2.tar.gz"; }

# package PROGRAM ARCHITECTURE DIRECTORY [FILE...]: writes an archive of the program in DIRECTORY, the links there that
# give it other names, and these files.
package() {
    local name=$1 architecture=$2 directory=$3
    local content=$work/$name-$architecture
    check_portable "$directory/$name"
    install -D --target-directory "$content" "$directory/$name"
    find "$directory/" -maxdepth 1 -lname "$name" -exec cp --no-dereference --target-directory "$content" {} +
    cp "${@:4}" "$content/"
    (cd "$content" && tar --create --gzip --file "$work/made/$(archive_name "$name" "$architecture")" --owner=0 --group=0 -- *)
}

# krew_manifest ARCHITECTURE...
krew_manifest() {
    local architecture archive
    cat <<YAML
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: bizra
spec:
  version: v$version
  shortDescription: Inspect and operate BIZRA networks
  description: |
    Lists the problems that a validator network's nodes report, most severe first, and operates it without risking quorum.
  platforms:
YAML
    for architecture in "$@"; do
        archive=$(archive_name kubectl-bizra "$architecture")
        cat <<YAML
    - selector: {matchLabels: {os: linux, arch: $architecture}}
      uri: ${DOWNLOADS%/}/$archive
      sha256: $(sha256sum "$work/made/$archive" | cut -d ' ' -f 1)
      bin: kubectl-bizra
YAML
    done
}

if [[ $programs != no ]]; then
    [[ $(uname -s) == Linux ]] || fail "the programs are packaged only on Linux; omit them with PROGRAMS=no"
    own=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
    tools=$work/tools
    mkdir "$tools"
    if [[ -n $programs ]]; then
        architectures=("$own")
        ln -s "$(realpath "$programs")" "$tools/$own"
    else
        architectures=(amd64 arm64)
        for architecture in "${architectures[@]}"; do
            build_tools "$architecture" "$tools/$architecture"
        done
    fi

    # Only the programs of this machine's architecture can run here.
    for name in bizra-node kubectl-bizra; do
        [[ "$("$tools/$own/$name" --version) " == *" $version "* ]] ||
            fail "$name does not report version $version; omit PROGRAMS, or build the programs again"
    done
    "$tools/$own/kubectl-bizra" man >"$work/kubectl-bizra.1"

    for architecture in "${architectures[@]}"; do
        package bizra-node "$architecture" "$tools/$architecture" LICENSE
        package kubectl-bizra "$architecture" "$tools/$architecture" LICENSE "$work/kubectl-bizra.1"
    done
    [[ -z ${DOWNLOADS:-} ]] || krew_manifest "${architectures[@]}" >"$work/made/krew.yaml"
fi

(cd "$work/made" && sha256sum -- * >SHA256SUMS)
cp "$work/made"/* "$out/"
ls "$work/made"
for file in "$out"/*; do
    [[ -e $work/made/${file##*/} ]] || warn "$file is not part of this release; remove it before you publish"
done
