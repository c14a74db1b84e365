# shellcheck shell=bash
# suites.sh: the steps of `make test`, `make test-system` and each shard of `make test-all`. Steps run one at a time, so
# that none competes with another for the CPU, and each builds or downloads what it needs.
#
# The script that sources this file defines `step NAME COMMAND...` and `rust_step`. The command of a `rust_step` runs
# Rust tests, and only lists them if TEST_LIST is set.

bin=${CARGO_TARGET_DIR:-$PWD/target}/debug
cargo_test=tests/cargo-test.sh
product=(bizra-node bizra-operator bizra-projection kubectl-bizra)
simulator=(tests/with.sh bizra-sim -- "$bin/bizra-sim")
# A search that ends at a time limit. Like fuzzing, it has its own target: make model-operator.
open_ended=no_interleaving_violates_a_property_within_wider_bounds

# A whole tier first downloads its tools and compiles its code at the same time.
tools_fast() { run build-tools tests/with.sh control-plane python nodejs -- tests/npm.sh; }
build_fast() {
    run build-tests cargo build --locked --workspace --tests --bin bizra-sim "${product[@]/#/--bin=}" &&
        run build-api-server cargo build --locked --workspace --test={api_server,campaign,mutate}
}
tools_system() { run build-tools tests/with.sh cluster edge postgres kafka prometheus nodejs python -- true; }
build_system() { run build-tests cargo build --locked --workspace --test='*' --bin=bizra-{image,faults} "${product[@]/#/--bin=}"; }

# api_server NAME TOOLS ARGUMENT...
api_server() {
    # shellcheck disable=SC2086 # a list of words
    rust_step "$1" tests/with.sh "${product[@]}" $2 control-plane -- $cargo_test --test api_server "${@:3}"
}

# One step for each module, so that an interrupted run repeats little.
e2e() {
    local module
    for module in "$@"; do rust_step "e2e-$module" tests/e2e/test.sh all "$module::"; done
}

# The arguments go to the Rust test programs.
unprivileged_steps() {
    step links scripts/docs.sh check
    step references tests/with.sh "${product[@]}" -- python3 -B scripts/reference --check "$bin"
    rust_step unit tests/with.sh ${1:+s3} -- $cargo_test --exclude bizra-node --tests -- --skip "$open_ended" "$@"
    # Tests that mostly wait for other processes run more threads than there are cores.
    rust_step node tests/with.sh ${1:+s3} -- $cargo_test --package bizra-node --tests -- \
        --test-threads 6 --skip mixed_releases:: "$@"
    step sdk-typescript tests/with.sh bizra-node nodejs -- tests/npm.sh test
}

tooling_steps() {
    step shards tests/check-shards.sh
    step image-context tests/with.sh bizra-image -- scripts/as-root.sh tests/image/context.sh "$bin/bizra-image"
    step cluster-unit tests/go-unit.sh tools/cluster ./cmd/cluster ./csi/... ./internal/... ./policy/...
    rust_step scripts $cargo_test --as-root --test scripts -- --include-ignored
}

suite_fast() {
    unprivileged_steps
    step sdk-python tests/with.sh bizra-node -- sdk/python/test.sh
    step simulation "${simulator[@]}" --seeds "${SIM_SEEDS:-200}" --require-views 200000 --require-faults 5000000 --require-epochs 4000
    step simulation-clients "${simulator[@]}" clients --seeds 1000
    api_server api-server '' --test campaign --test mutate -- --test-threads 8
}

suite_system() {
    tooling_steps
    step simulation-planted make sim-planted
    step faults tests/with.sh bizra-{node,faults} -- tests/faults/run.sh "$bin/bizra-node" --kills 8 --cuts 2 --flips 8
    api_server lifecycle '' --test campaign -- --ignored lifecycle::
    api_server other-gateways edge -- --ignored manifests_for_other_gateways
    step build-typescript tests/with.sh nodejs -- tests/npm.sh build
    rust_step services tests/with.sh "${product[@]}" edge postgres kafka prometheus nodejs python -- \
        $cargo_test --test edge --test projections --test monitoring -- --test-threads 4
    rust_step e2e tests/e2e/test.sh
}

shard_core() {
    step lint make lint
    step site make docs
    unprivileged_steps --include-ignored
    tooling_steps
    step sdk-typescript-installed tests/with.sh bizra-node browser nodejs postgres -- tests/npm.sh test:slow
    step sdk-python tests/with.sh bizra-node browser postgres -- sdk/python/test.sh all
    step doc-tests cargo test --locked --workspace --doc
}

shard_simulation() {
    step simulation "${simulator[@]}" --seeds "${SIM_SEEDS:-1250}" --require-views 1000000 --require-faults 100000 --require-epochs 10000
    step simulation-catch-up "${simulator[@]}" catch-up
    step simulation-pace "${simulator[@]}" pace
    step simulation-clients "${simulator[@]}" clients
    step simulation-determinism make sim-determinism SEEDS=100
    step simulation-planted make sim-planted
    step twins make twins
    step backup-lifecycle make backup-lifecycle SEEDS=200
    step planted-copy make planted-copy
}

shard_disks() {
    local mode
    for mode in fit archive default foreign; do
        step "full-$mode" tests/with.sh bizra-{node,faults} -- tests/faults/full.sh "$bin" --mode "$mode" --size 512 --times 3 --rate 3000
    done
    step full-undersized tests/with.sh bizra-{node,faults} -- tests/faults/full.sh "$bin" --mode undersized --size 320 --rate 2000
}

# The product's limits on latency and recovery time. This shard needs an otherwise idle machine.
shard_limits() {
    step flood make flood
    step catch-up make catch-up
    step e2e-repeat make e2e-repeat N=1
}

shard_releases() {
    step upgrade make upgrade
    rust_step upgrade-consortium tests/with.sh released-node -- \
        $cargo_test --package bizra-node --tests -- --ignored mixed_releases::
    api_server upgrade-operator released-operator --test campaign -- --include-ignored upgrade::
    e2e rollback
}

shard_operator() {
    api_server api-server edge --test campaign --test mutate -- \
        --test-threads 8 --include-ignored --skip argocd:: --skip flux:: --skip upgrade::
    api_server api-server-oldest oldest-kubernetes -- --test-threads 8
    step planted-operator make planted-operator
    api_server argocd 'edge argocd' -- --include-ignored argocd::
    api_server flux flux -- --include-ignored flux::
}

shard_newest() {
    BIZRA_CLUSTER_SOURCE=1 api_server api-server-newest '' -- --test-threads 8
    rust_step e2e-newest env BIZRA_CLUSTER_SOURCE=1 BIZRA_LOGS=1 tests/e2e/test.sh ordinary resilience::
    rust_step e2e-ipv6 make --silent e2e-ipv6
}

shard_edge() {
    step build-typescript tests/with.sh nodejs -- tests/npm.sh build
    rust_step edge tests/with.sh "${product[@]}" edge hydra nginx nodejs python -- \
        $cargo_test --test edge -- --include-ignored --skip sdks::
    rust_step edge-sdks tests/with.sh bizra-node edge postgres nodejs python -- \
        $cargo_test --test edge -- --include-ignored --test-threads 1 sdks::
    rust_step monitoring tests/with.sh "${product[@]}" edge postgres prometheus jaeger -- $cargo_test --test monitoring -- --include-ignored
    # The smaller scenario runs on IPv6.
    rust_step e2e-gateway tests/e2e/test.sh all gateway:: --skip gateway::payments
    e2e read_models
}

shard_stores() { rust_step stores tests/projections/all.sh; }

shard_e2e-healing() { e2e healing faults replacement resilience leadership status startup platforms ends; }

shard_e2e-members() { e2e validators security admission on_kubernetes; }

shard_e2e-recovery() {
    e2e recovery history mass_loss
    rust_step e2e-restore make --silent e2e-restore SECONDS=60
}

shard_e2e-changes() {
    rust_step e2e-alerts make --silent e2e-alerts QUIET=5
    e2e changes lifecycle
}

shard_e2e-install() {
    rust_step e2e-installation tests/e2e/test.sh installation
    rust_step e2e-pages tests/e2e/test.sh pages
}

shard_e2e-regions() { rust_step e2e-regions make --silent e2e-regions; }

shard_image() {
    step dockerfile make test-dockerfile
    step image-faults tests/with.sh bizra-faults -- tests/image/faults.sh "$bin/../from-source.tar" --kills 60 --cuts 25 --flips 40
}
