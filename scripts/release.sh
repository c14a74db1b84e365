#!/usr/bin/env bash
# release.sh: writes the release artifacts other than the image to OUT (default: dist/): the chart, a single-file
# manifest, the CRDs, an SBOM for each binary, and checksums.
#
# IMAGE is the pushed image, by digest, and VERSION is the release version. PARTS=no omits the SBOMs. DOWNLOADS is the
# URL under which the files will be published. If it is set, the artifacts include `kubectl bizra` for this machine's
# architecture and its krew manifest.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cd "$root"
fail() { echo "release.sh: $*" >&2; exit 1; }
image=${IMAGE:-} version=${VERSION:-} out=${OUT:-$root/dist}
[[ $image =~ ^[^@[:space:]]+@sha256:[0-9a-f]{64}$ ]] ||
    fail "IMAGE must name the pushed image by its digest, as in registry.example.com/bizra@sha256:…; \`docker push\` prints it"
[[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$ ]] || fail "VERSION must be a semantic version, such as 0.2.0"
if ! command -v helm >/dev/null || ! command -v kubectl >/dev/null; then
    PATH=$PATH:${BIZRA_CLUSTER_BIN:-$(tools/cluster/build.sh)}
fi
work=$(mktemp -d)
trap 'rm -rf -- "$work"' EXIT
mkdir -p "$out" "$work/made"

cp -r charts/bizra-operator "$work/chart"
sed -i "s#^  repository: .*#  repository: ${image%@*}#; s#^  tag: .*#  tag: \"\"#; s#^  digest: .*#  digest: ${image#*@}#" "$work/chart/values.yaml"
helm package "$work/chart" --version "$version" --app-version "$version" --destination "$work/made" >/dev/null
kubectl kustomize crds >"$work/made/crds.yaml"
kubectl kustomize config/default | sed "s#localhost/bizra:dev#$image#" >"$work/made/install.yaml"
! grep -q 'localhost/' "$work/made/install.yaml" || fail "install.yaml still refers to a localhost/ image"

if [[ ${PARTS:-} != no ]]; then
    # Work on a copy, because cargo-cyclonedx writes its output next to each Cargo.toml.
    git ls-files -z | tar --create --null --files-from - | tar --extract --directory "$work/chart"
    (cd "$work/chart" && cargo cyclonedx --quiet --format json --describe binaries)
    for program in bizra-operator bizra-node bizra-projection; do
        list=$(find "$work/chart" -name "${program}_bin.cdx.json" -print -quit)
        [[ -n $list ]] || fail "no SBOM was generated for $program"
        cp "$list" "$work/made/$program.cdx.json"
    done
fi
if [[ -n ${DOWNLOADS:-} ]]; then
    program=${CARGO_TARGET_DIR:-$root/target}/release/kubectl-bizra
    [[ -x $program ]] || fail "$program does not exist; run \`make build\`"
    architecture=$(dpkg --print-architecture) plugin=$work/plugin
    archive=kubectl-bizra-$version-linux-$architecture.tar.gz
    install -D --target-directory "$plugin" "$program" LICENSE
    "$plugin/kubectl-bizra" man >"$plugin/kubectl-bizra.1"
    tar --create --gzip --file "$work/made/$archive" --directory "$plugin" --owner=0 --group=0 kubectl-bizra kubectl-bizra.1 LICENSE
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
ls "$out"
