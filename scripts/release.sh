#!/usr/bin/env bash
# release.sh: writes the release artifacts other than the image to OUT (default: dist/): the chart, a single-file
# manifest, the CRDs, the command-line tools for this machine's architecture, SBOMs and checksums.
#
# IMAGE is the pushed image, by digest. docs/development/releasing.md describes the optional variables.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cd "$root"
. scripts/cached.sh
fail() { echo "release.sh: $*" >&2; exit 1; }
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
    cyclonedx_version=0.5.7
    install_cyclonedx() {
        echo "compiling cargo-cyclonedx $cyclonedx_version" >&2
        cargo install --quiet --debug --locked --config profile.dev.debug=false --root "$1" "cargo-cyclonedx@$cyclonedx_version" >&2
    }
    command -v cargo-cyclonedx >/dev/null || PATH=$PATH:$(cached cargo-cyclonedx install_cyclonedx <<<"$cyclonedx_version")/bin
    # Work on a copy, because cargo-cyclonedx writes its output next to each Cargo.toml.
    mkdir "$work/source"
    git ls-files -z | tar --create --null --files-from - | tar --extract --directory "$work/source"
    (cd "$work/source" && cargo cyclonedx --quiet --format json --describe binaries --features bizra-image/all-stores)
    # The image has one program with three names.
    for name in bizra-node bizra-operator bizra-projection; do
        cp "$work/source/image/bizra-image_bin.cdx.json" "$work/made/$name.cdx.json"
    done
    if [[ $programs != no ]]; then
        cp "$work/source/node/cli/bizra-node_bin.cdx.json" "$work/made/bizra-node-cli.cdx.json"
        cp "$work/source/operator/kubectl-bizra_bin.cdx.json" "$work/made/kubectl-bizra.cdx.json"
    fi
fi

architecture=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
suffix=$version-linux-$architecture.tar.gz
if [[ $programs != no ]]; then
    [[ $(uname -s) == Linux ]] || fail "the programs are packaged only on Linux; omit them with PROGRAMS=no"
    if [[ -z $programs ]]; then
        programs=$work/programs
        scripts/build-portable.sh "$programs"
    fi
    for name in bizra-node kubectl-bizra; do
        [[ "$("$programs/$name" --version) " == *" $version "* ]] ||
            fail "$programs/$name does not report version $version; build it with scripts/build-portable.sh"
        [[ $(ldd "$programs/$name") != *librocksdb* ]] ||
            echo "release.sh: WARNING: $name needs this machine's RocksDB; build it with scripts/build-portable.sh" >&2
        install -D --target-directory "$work/$name" "$programs/$name"
        cp LICENSE "$work/$name/"
        [[ $name != kubectl-bizra ]] || "$programs/$name" man >"$work/$name/$name.1"
        (cd "$work/$name" && tar --create --gzip --file "$work/made/$name-$suffix" --owner=0 --group=0 -- *)
    done
fi
if [[ -n ${DOWNLOADS:-} ]]; then
    archive=kubectl-bizra-$suffix
    cat >"$work/made/krew.yaml" <<YAML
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
    - selector: {matchLabels: {os: linux, arch: $architecture}}
      uri: ${DOWNLOADS%/}/$archive
      sha256: $(sha256sum "$work/made/$archive" | cut -d ' ' -f 1)
      bin: kubectl-bizra
YAML
fi
(cd "$work/made" && sha256sum -- * >SHA256SUMS)
cp "$work/made"/* "$out/"
ls "$work/made"
for file in "$out"/*; do
    [[ -e $work/made/${file##*/} ]] || echo "release.sh: WARNING: $file is not part of this release; remove it before you publish" >&2
done
