# Advisories appear without any commit, so this runs daily. It is separate from CI, so that a new advisory does not fail
# unrelated pull requests.
name: Advisories
on:
  schedule:
    - cron: "43 4 * * *"
  pull_request:
    paths: [Cargo.lock, deny.toml]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: scripts/cargo-deny.sh advisories
