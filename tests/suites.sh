# shellcheck shell=bash
# suites.sh: the steps of `make test` and `make test-all`, sourced by run.sh. Steps run one at a time, so that none competes with another
# for the CPU. A test that is too slow for `make test` is marked `#[ignore = "<reason>; make test-all runs it"]`.

bin=${CARGO_TARGET_DIR:-$PWD/target}/release
cargo_test=tests/cargo-test.sh

build_tools() {
    run build-tools tests/with.sh cluster edge postgres kafka prometheus python nodejs -- tests/npm.sh
}

build_rust() {
    run build-binaries cargo build --release --locked --workspace --bin bizra-image --bin bizra-node --bin bizra-operator \
        --bin bizra-projection --bin kubectl-bizra --bin bizra-sim --bin bizra-faults &&
        run build-tests $cargo_test --lib --bins --tests --no-run
}

# The steps that both suites have. The arguments go to the Rust test programs.
common_steps() {
    step links scripts/docs.sh check
    step references python3 -B scripts/reference --check "$bin"
    step unit tests/with.sh edge -- $cargo_test ${1:+--benchmarks} --lib --bins --test it --test fuzz --test vectors -- "$@"
    step cluster-unit tests/go-unit.sh tools/cluster ./cmd/cluster ./csi/... ./internal/... ./policy/...
    step scripts $cargo_test --as-root --test scripts -- "$@"
    # The remaining tests mostly wait for other processes, so they run more threads than there are cores.
    step node tests/with.sh ${1:+s3} -- $cargo_test --test node -- --test-threads 6 "$@"
    step sdk-typescript tests/with.sh nodejs -- tests/npm.sh test
}

suite_fast() {
    common_steps
    step sdk-python tests/with.sh -- sdk/python/test.sh
    step simulation "$bin/bizra-sim" --seeds "${SIM_SEEDS:-40}" --require-views 30000 --require-faults 100000 --require-epochs 500
    step simulation-clients "$bin/bizra-sim" clients --seeds 1000
    step faults tests/faults/run.sh "$bin/bizra-node" --kills 8 --cuts 2 --flips 8
    step api-server tests/with.sh cluster edge -- $cargo_test --test api_server --test campaign --test mutate -- --test-threads 8
    step services tests/with.sh edge postgres kafka prometheus -- $cargo_test --test edge --test projections --test monitoring -- --test-threads 4
    step e2e tests/e2e/test.sh
}

suite_all() {
    local mode module
    step lint make lint
    step site make docs
    common_steps --include-ignored
    step sdk-typescript-installed tests/with.sh browser nodejs -- tests/npm.sh test:slow
    step sdk-python tests/with.sh browser -- sdk/python/test.sh all
    step doc-tests $cargo_test --doc
    step cometbft-unit tests/go-unit.sh bench/cometbft ./internal/...

    step simulation "$bin/bizra-sim" --seeds "${SIM_SEEDS:-1250}" --require-views 1000000 --require-faults 100000 --require-epochs 10000
    step simulation-pace "$bin/bizra-sim" pace
    step simulation-clients "$bin/bizra-sim" clients
    step simulation-determinism make sim-determinism SEEDS=100
    step simulation-planted make sim-planted
    step twins make twins
    step planted-copy make planted-copy
    step upgrade make upgrade
    step flood "$bin/bizra-faults" flood --node "$bin/bizra-node" --rate 1000 --no-latency-limit
    for mode in fit archive default foreign; do
        step "full-$mode" tests/faults/full.sh "$bin" --mode "$mode" --size 512 --times 3 --rate 3000
    done

    step api-server tests/with.sh cluster edge -- $cargo_test --test api_server --test campaign --test mutate -- \
        --test-threads 8 --include-ignored --skip argocd:: --skip flux:: --skip upgrade::
    step api-server-oldest tests/with.sh cluster edge oldest-kubernetes -- $cargo_test --test api_server -- --test-threads 8
    step api-server-newest env BIZRA_CLUSTER_SOURCE=1 tests/with.sh cluster edge -- $cargo_test --test api_server -- --test-threads 8
    step upgrade-operator make upgrade-operator
    step planted-operator make planted-operator
    step argocd tests/with.sh cluster edge argocd -- $cargo_test --test api_server -- --ignored argocd::
    step flux tests/with.sh cluster flux -- $cargo_test --test api_server -- --ignored flux::

    step edge tests/with.sh edge hydra nginx nodejs python -- $cargo_test --test edge -- --include-ignored
    step monitoring tests/with.sh edge postgres prometheus jaeger -- $cargo_test --test monitoring -- --include-ignored
    step stores tests/projections/all.sh

    # One step for each module, so that an interrupted run repeats little.
    for module in $(tests/e2e/test.sh modules); do
        step "e2e-$module" tests/e2e/test.sh all "$module::"
    done
    step e2e-pages tests/e2e/test.sh pages
    step e2e-restore make e2e-restore SECONDS=60
    step e2e-regions make e2e-regions
    step e2e-alerts env QUIET=5 tests/e2e/test.sh alerts
    step e2e-ipv6 make e2e-ipv6
    step e2e-newest env BIZRA_CLUSTER_SOURCE=1 BIZRA_LOGS=1 tests/e2e/test.sh ordinary resilience::

    step compiled-node tests/compiled.sh
    step dockerfile make test-dockerfile
    step image-faults tests/image/faults.sh "$bin/../from-source.tar" --kills 60 --cuts 25 --flips 40
}
