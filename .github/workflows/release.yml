# Builds the image and the release files, and attaches them to the workflow run. It publishes nothing.
name: Release
on:
  workflow_dispatch:
    inputs:
      repository:
        description: Repository to which you will copy the image, such as registry.example.com/bizra
        required: true
      downloads:
        description: URL under which you will publish the files, for the krew manifest
permissions:
  contents: read
jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: scripts/cargo-deny.sh advisories
      - uses: docker/setup-buildx-action@v3
      - run: |
          mkdir dist
          docker buildx build --platform linux/amd64,linux/arm64 --output type=oci,dest=dist/image.tar \
            --metadata-file "$RUNNER_TEMP/image.json" .
      - run: make release IMAGE="$REPOSITORY@$(jq --raw-output '."containerimage.digest"' "$RUNNER_TEMP/image.json")"
        env:
          REPOSITORY: ${{ inputs.repository }}
          DOWNLOADS: ${{ inputs.downloads }}
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: dist
