name: Shards
on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      shards: ${{ steps.list.outputs.shards }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: tests/run.sh shards | jq --raw-input --null-input --raw-output '"shards=\([inputs])"' >>"$GITHUB_OUTPUT"
  shard:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        shard: ${{ fromJSON(needs.list.outputs.shards) }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # The upgrade tests build the released commits.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: make test-all SHARD="$SHARD"
        env:
          SHARD: ${{ matrix.shard }}
          # Each job has its own machine, so the time limits apply.
          BIZRA_IDLE_CORES: "1"
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.shard }}
          path: target/**/*.log
