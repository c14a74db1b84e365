# shellcheck shell=bash
# suites.sh: the steps of `make test`, `make test-system` and each shard of `make test-all`. Each step builds or downloads
# what it needs. No test belongs to two steps, so the shards contain only what the two tiers of CI lack.
#
# The script that sources this file defines `step NAME COMMAND...` and `rust_step`. The command of a `rust_step` runs
# Rust tests, and only lists them if TEST_LIST is set. These variables can precede a step:
#
#   exclusive=cluster   it waits until no step of another shard uses the cluster
#   exclusive=machine   it waits until no step of another shard runs
#   variant=NAME        it may repeat the tests of other steps, because it runs them in this other environment

bin=${CARGO_TARGET_DIR:-$PWD/target}/debug
cargo_test=tests/cargo-test.sh
product=(bizra-node bizra bizra-operator bizra-projection kubectl-bizra)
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

cluster_step() { exclusive=cluster rust_step "$@"; }

# One step for each module, so that an interrupted run repeats little.
e2e() {
    local module
    for module in "$@"; do cluster_step "e2e-$module" tests/e2e/test.sh slow "$module::"; done
}

suite_fast() {
    step links scripts/docs.sh check
    step references tests/with.sh "${product[@]}" -- python3 -B scripts/reference --check "$bin"
    rust_step unit tests/with.sh -- $cargo_test --exclude bizra-node --tests
    # Tests that mostly wait for other processes run more threads than there are cores.
    rust_step node tests/with.sh -- $cargo_test --package bizra-node --tests -- --test-threads 6
    step sdk-typescript tests/with.sh bizra-node nodejs -- tests/npm.sh test
    step sdk-python tests/with.sh bizra-node -- sdk/python/test.sh
    step simulation "${simulator[@]}" --seeds "${SIM_SEEDS:-230}" --require-views 200000 --require-faults 5000000 --require-epochs 4000
    step simulation-customers "${simulator[@]}" customers --seeds 40
    step simulation-wallets "${simulator[@]}" wallets --seeds 200
    step simulation-clients "${simulator[@]}" clients --seeds 1000
    api_server api-server '' --test campaign --test mutate -- --test-threads 8
}

suite_system() {
    step shards tests/check-shards.sh
    step image-context tests/with.sh bizra-image -- scripts/as-root.sh tests/image/context.sh "$bin/bizra-image"
    step cluster-unit tests/go-unit.sh tools/cluster ./cmd/cluster ./csi/... ./internal/... ./policy/...
    rust_step scripts $cargo_test --as-root --test scripts -- --include-ignored
    step simulation-planted make sim-planted
    step faults tests/with.sh bizra-{node,faults} -- tests/faults/run.sh "$bin/bizra-node" --kills 8 --cuts 2 --flips 8
    api_server lifecycle '' --test campaign -- --ignored lifecycle::
    api_server other-gateways edge -- --ignored manifests_for_other_gateways
    rust_step services tests/with.sh "${product[@]}" edge postgres kafka prometheus nodejs typescript python -- \
        $cargo_test --test edge --test projections --test monitoring -- --test-threads 4
    rust_step e2e tests/e2e/test.sh
}

shard_manual() { step site make docs; }

shard_core() {
    rust_step unit-slow tests/with.sh s3 -- $cargo_test --exclude bizra-node --tests -- --ignored --skip "$open_ended"
    rust_step node-slow tests/with.sh s3 schemathesis -- $cargo_test --package bizra-node --tests -- \
        --test-threads 6 --ignored --skip mixed_releases:: --skip bandwidth:: --skip outage::
    step signature-backends tests/signature-backends.sh
    step sdk-typescript-installed tests/with.sh bizra-node browser nodejs postgres -- tests/npm.sh test:slow
    step sdk-python-slow tests/with.sh bizra-node browser postgres -- sdk/python/test.sh all -m slow
    step doc-tests cargo test --locked --workspace --doc
}

# The seeds continue where those of `make test` end.
shard_simulation() {
    step simulation-long "${simulator[@]}" --start 231 --seeds "${SIM_SEEDS:-1250}" \
        --require-views 1000000 --require-faults 100000 --require-epochs 10000
    step simulation-catch-up "${simulator[@]}" catch-up
    step simulation-pace "${simulator[@]}" pace
    step simulation-customers-long "${simulator[@]}" customers --start 41
    step simulation-wallets-long "${simulator[@]}" wallets --start 201
    step simulation-clients-long "${simulator[@]}" clients --start 1001
}

shard_twins() {
    step simulation-determinism make sim-determinism SEEDS=100
    step twins make twins
}

# It replaces the node in target/debug with a faulty one.
shard_planted-copy() { exclusive=machine step planted-copy make planted-copy; }

shard_planted-operator() { step planted-operator make planted-operator; }

shard_backup() {
    step backup-lifecycle make backup-lifecycle SEEDS=200
    cluster_step e2e-restore make --silent e2e-restore SECONDS=60
}

# `make soak` uses the optimized build, because five unoptimized nodes cannot sustain this load on two cores.
shard_disks() {
    local mode
    for mode in fit archive default foreign; do
        step "full-$mode" make soak MODE="$mode" SIZE=512 TIMES=3 RATE=3000
    done
    step full-unfunded make soak MODE=unfunded RATE=200
    step full-funded make soak MODE=funded SIZE=512 RATE=200
    step full-undersized make soak MODE=undersized SIZE=320 RATE=2000
}

# The product's limits on latency and recovery time. This shard needs an otherwise idle machine.
shard_limits() {
    exclusive=machine step flood make flood
    exclusive=machine rust_step catch-up make --silent catch-up
    BIZRA_IDLE_CORES=1 exclusive=machine rust_step outage $cargo_test --package bizra-node --tests -- --ignored --nocapture outage::
    exclusive=machine step e2e-repeat make e2e-repeat N=1
}

shard_releases() {
    step upgrade make upgrade
    step upgrade-sdks tests/with.sh bizra-node nodejs python -- tests/faults/released-sdks/run.sh 8b004527
    rust_step upgrade-consortium tests/with.sh released-node -- \
        $cargo_test --package bizra-node --tests -- --ignored mixed_releases::
    api_server upgrade-operator released-operator --test campaign -- --ignored upgrade::
    e2e rollback
}

shard_operator() {
    api_server api-server-slow edge --test campaign --test mutate -- --test-threads 8 --ignored \
        --skip argocd:: --skip flux:: --skip upgrade:: --skip lifecycle:: --skip manifests_for_other_gateways
    variant=oldest api_server api-server-oldest oldest-kubernetes -- --test-threads 8
    # Each commit tries other sequences of incidents.
    local head
    head=$(git rev-parse HEAD 2>/dev/null) || head=1
    step lifecycle-long make lifecycle SEED=$((16#${head:0:7})) SEEDS=12
    api_server argocd 'edge argocd' -- --ignored argocd::
    api_server flux flux -- --ignored flux::
}

shard_newest() {
    variant=newest BIZRA_CLUSTER_SOURCE=1 api_server api-server-newest '' -- --test-threads 8
    variant=newest cluster_step e2e-newest env BIZRA_CLUSTER_SOURCE=1 BIZRA_LOGS=1 tests/e2e/test.sh ordinary resilience::
    variant=ipv6 cluster_step e2e-ipv6 make --silent e2e-ipv6
}

shard_edge() {
    rust_step edge tests/with.sh "${product[@]}" edge hydra nginx nodejs typescript python -- \
        $cargo_test --test edge -- --ignored --skip sdks::
    rust_step edge-sdks tests/with.sh bizra-node edge postgres nodejs typescript python -- \
        $cargo_test --test edge -- --ignored --test-threads 1 sdks::
    rust_step monitoring tests/with.sh "${product[@]}" edge postgres prometheus jaeger -- $cargo_test --test monitoring -- --ignored
    # The smaller scenario runs on IPv6.
    cluster_step e2e-gateway tests/e2e/test.sh slow gateway:: --skip gateway::payments
    e2e read_models payment_service
}

# Another shard's build would replace the projection in target/debug with one that lacks the optional stores.
shard_stores() { exclusive=machine rust_step stores tests/services/projections/all.sh --ignored; }

shard_e2e-healing() { e2e healing faults replacement leadership status startup platforms; }

shard_e2e-members() { e2e validators security admission on_kubernetes; }

shard_e2e-recovery() { e2e recovery history mass_loss; }

shard_e2e-changes() {
    cluster_step e2e-alerts make --silent e2e-alerts QUIET=5
    e2e changes lifecycle
}

shard_e2e-install() {
    cluster_step e2e-installation tests/e2e/test.sh installation
    cluster_step e2e-pages tests/e2e/test.sh pages
}

shard_e2e-regions() { cluster_step e2e-regions make --silent e2e-regions; }

shard_image() {
    exclusive=cluster step dockerfile make test-dockerfile
    step image-faults tests/with.sh bizra-faults -- tests/image/faults.sh "$bin/../from-source.tar" --kills 60 --cuts 25 --flips 40
    # Nothing pulls the image, so any digest will do.
    step release-files make release PROGRAMS="$bin/../from-source-tools" OUT="$bin/../from-source-release" \
        IMAGE="registry.example.com/bizra@sha256:$(printf %064d 0)"
    step release-archives scripts/as-root.sh tests/image/release.sh "$bin/../from-source-release"
}
