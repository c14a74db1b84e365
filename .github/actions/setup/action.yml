name: Set up
description: Installs the toolchains. The make targets install everything else that they need.
runs:
  using: composite
  steps:
    - name: Free disk space on a hosted runner
      if: runner.environment == 'github-hosted'
      run: sudo rm -rf /usr/local/lib/android /usr/local/.ghcup /usr/share/dotnet
      shell: bash
    - run: rustup toolchain install
      shell: bash
    - uses: actions/setup-go@v5
      with:
        go-version-file: tools/cluster/go.mod
        cache-dependency-path: tools/cluster/go.sum
    - uses: actions/setup-python@v5
      with:
        python-version-file: .python-version
    - uses: actions/setup-java@v4
      with:
        distribution: temurin
        java-version: 25
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
