#!/usr/bin/env bash
# lint-version.sh [--print]: checks that the chart, the image, the SDKs and the manual's commands have the version of
# [workspace.package] in Cargo.toml. With --print, it then prints that version.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
version=$(sed -nE '/^\[workspace\.package\]/,/^\[/ s/^version = "(.*)"/\1/p' Cargo.toml)
[[ -n $version ]] || { echo "lint-version.sh: Cargo.toml has no version; set it in [workspace.package]" >&2; exit 1; }

status=0
# check FILE SCRIPT: the sed script must print at least one version, and only the workspace's.
check() {
    local found
    found=$(sed -nE "$2" "$1" | sort -u | paste -sd ' ')
    [[ $found != "$version" ]] || return 0
    echo "lint-version.sh: $1 has ${found:-no version}, but Cargo.toml has $version; change it to $version" >&2
    status=1
}
check charts/bizra-operator/Chart.yaml 's/^version: //p'
check charts/bizra-operator/Chart.yaml 's/^appVersion: //p'
check Dockerfile 's/^ARG VERSION=//p'
check sdk/python/pyproject.toml 's/^version = "(.*)"/\1/p'
check sdk/typescript/package.json 's/^  "version": "(.*)",/\1/p'
check sdk/typescript/package-lock.json '1,/"node_modules\// s/^ *"version": "(.*)",/\1/p'
check docs/install.md 's/.*(bizra:|image\.tag=|newTag: )([0-9][^ `]*).*/\2/p'
check docs/kubectl-bizra.md 's/.*kubectl-bizra-(.*)-linux.*/\1/p'
check docs/sdk-typescript.md 's/.*bizra-sdk-(.*)\.tgz.*/\1/p'
[[ $status -ne 0 || ${1:-} != --print ]] || echo "$version"
exit "$status"
