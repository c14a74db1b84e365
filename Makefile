# BIZRA: `make help` lists the targets. `make demo` and `make test` install everything they need.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

export BIZRA_CACHE ?= $(HOME)/.cache/bizra
export CARGO_TARGET_DIR ?= $(CURDIR)/target
export BIZRA_IMAGE ?= localhost/bizra:dev
BIN := $(CARGO_TARGET_DIR)/debug
DIST := $(CARGO_TARGET_DIR)/dist
IMAGE_PROGRAMS := --bin bizra-operator --bin bizra-node --bin bizra-projection
ALL_STORES := --features bizra-projection/all-stores
BUILD_DIST := cargo build --profile dist --locked --workspace $(ALL_STORES)

# CLUSTER selects the Kubernetes for the demo and the end-to-end tests: embedded, kind, k3d or minikube. The shell's KUBECONFIG may point
# to production, so it is used only if it is passed to make: make demo KUBECONFIG=path
ifeq ($(origin KUBECONFIG),command line)
export CLUSTER := existing
else
export CLUSTER ?= embedded
export SHELL_KUBECONFIG := $(filter-out /dev/null,$(KUBECONFIG))
# Left unset, it would select ~/.kube/config.
export KUBECONFIG := /dev/null
endif

##@ Everyday

.PHONY: help
help: ## Show this list
	@awk -F ':.*## ' '/^##@ / { printf "\n%s\n", substr($$0, 5) } /^[a-z0-9-]+:.*## / { printf "  %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: check
check: ## Check the prerequisites and show how to fix each problem, without changing anything
	@scripts/check.sh

.PHONY: devnet
devnet: ## Run four validators without Kubernetes and send payments, until Ctrl-C
	@scripts/devnet.sh

.PHONY: demo
demo: ## Run a four-validator network on a real Kubernetes and finalize 10,000 transactions
	@scripts/demo.sh

.PHONY: demo-down
demo-down: ## Remove the demo and its cluster, and check that nothing is left
	@scripts/demo-down.sh

.PHONY: build
build: setup ## Build the optimized operator, node, projections and kubectl plugin in target/release
	@scripts/step.sh build cargo build --release --locked --workspace $(ALL_STORES) $(IMAGE_PROGRAMS) --bin bizra --bin kubectl-bizra

.PHONY: test
test: ## Run the tests that need no root: unit, node, simulation, API server and SDKs; STEPS=regex selects steps
	@tests/run.sh fast

.PHONY: test-system
test-system: ## Run the tests that need root: the cluster, the services and disk faults; STEPS=regex selects steps
	@tests/run.sh system

.PHONY: test-all
test-all: ## Run the slow tests of SHARD=name, or of every shard (hours); `tests/run.sh affected COMMIT` lists those that a change needs
	@tests/run.sh all

.PHONY: lint
lint: setup ## Check formatting, lints and licenses
	@scripts/lint.sh

.PHONY: fmt
fmt: ## Format the code
	@cargo fmt --all
	@gofmt -w tools/cluster bench/cometbft bench/operator/peer

##@ Build and release

.PHONY: setup
setup: ## Install the packages and libraries that builds need
	@scripts/setup.sh tools/cluster/packages.txt

.PHONY: binaries
binaries: setup ## Build the programs quickly in target/debug, without the Cassandra, MongoDB and Redis clients
	@scripts/step.sh build scripts/programs.sh bizra-operator bizra-node bizra bizra-projection kubectl-bizra

.PHONY: build-dist
build-dist: setup ## Build fully optimized binaries in target/dist, as benchmarks use them
	@scripts/step.sh build-dist $(BUILD_DIST) $(IMAGE_PROGRAMS)

.PHONY: build-dist-node
build-dist-node: setup
	@scripts/step.sh build-dist-node $(BUILD_DIST) --bin bizra-node

.PHONY: image
image: setup ## Build the container image, with all stores, and load it into every node
	@scripts/step.sh build-image cargo build --locked --workspace $(ALL_STORES) --bin bizra-image
	@scripts/cluster.sh image

.PHONY: release
release: ## Write the chart, manifests, command-line tools, SBOMs and checksums to dist/ (IMAGE=registry/bizra@sha256:…; DOWNLOADS=https://… adds the krew manifest)
	@DOWNLOADS="$(DOWNLOADS)" scripts/release.sh

.PHONY: generate
generate: binaries ## Write all generated files: the CRDs and the references in docs/reference
	@scripts/generate.sh $(BIN)

.PHONY: docs
docs: ## Build the manual as a searchable site in target/site
	@scripts/docs.sh build

.PHONY: clean
clean: ## Remove build products, but not the cache
	@rm -rf target

##@ Local cluster

.PHONY: cluster-up
cluster-up: ## Start the embedded five-node Kubernetes, or the one that CLUSTER names
	@scripts/cluster.sh up

.PHONY: cluster-down
cluster-down: ## Stop the cluster and remove everything it created
	@scripts/cluster.sh down

.PHONY: cluster-status
cluster-status: ## Show the state of the cluster
	@scripts/cluster.sh status

##@ Selected tests

.PHONY: test-unit
test-unit: binaries ## Run the Rust tests that need no cluster, only an API server
	@tests/with.sh control-plane edge postgres kafka prometheus -- \
		tests/cargo-test.sh --exclude bizra-e2e --exclude bizra-script-tests --lib --bin bizra-faults --test '*'
	@tests/cargo-test.sh --as-root --test scripts

.PHONY: test-edge
test-edge: binaries ## Test the gateway with a real Envoy, rate-limit service, Redis and identity provider
	@scripts/step.sh test-edge tests/with.sh edge hydra nginx -- tests/cargo-test.sh --test edge -- --include-ignored --skip sdks:: --skip cursors::

.PHONY: test-sdks
test-sdks: binaries ## Test the SDKs: installed from packages, in a browser, with an HSM, and as replicas under faults
	@scripts/step.sh test-typescript tests/with.sh browser nodejs postgres -- tests/npm.sh test test:slow
	@scripts/step.sh test-python tests/with.sh browser postgres -- sdk/python/test.sh all
	@tests/with.sh edge postgres nodejs python -- tests/cargo-test.sh --test edge -- --ignored --nocapture --test-threads 1 sdks:: cursors::

.PHONY: test-compiled
test-compiled: setup ## Run the node's tests with RocksDB and the allocator compiled, as in the release image
	@scripts/step.sh test-compiled tests/compiled.sh

.PHONY: test-dockerfile
test-dockerfile: setup ## Build the Dockerfile from source with buildah, and run the demo with that image (one to two hours)
	@scripts/packages.sh tests/image/packages.txt
	@scripts/step.sh build-dockerfile scripts/as-root.sh tests/image/from-source.sh $(CARGO_TARGET_DIR)/from-source.tar "$$(rustc --print sysroot)"
	@. scripts/on-exit.sh; on_exit scripts/demo-down.sh; BIZRA_IMAGE_ARCHIVE=$(CARGO_TARGET_DIR)/from-source.tar scripts/demo.sh

.PHONY: test-e2e
test-e2e: ## Run the end-to-end scenarios that make test-system runs
	@tests/e2e/test.sh

.PHONY: upgrade
upgrade: binaries ## Upgrade four validators from each release (or from OLD=path/to/bizra-node) one at a time under load; JSON in target/upgrade/
	@scripts/step.sh build-faults scripts/programs.sh bizra-faults
ifdef OLD
	@$(BIN)/bizra-faults upgrade --node $(BIN)/bizra-node --old "$(OLD)"
else
	@for release in ea1cc75 072e8a8 b9989e2c d0957b77 8b004527; do \
		scripts/step.sh "build-$$release" scripts/released.sh "$$release"; \
		$(BIN)/bizra-faults upgrade --node $(BIN)/bizra-node --old "$$(scripts/released.sh "$$release")"; \
		cp target/upgrade/upgrade.json "target/upgrade/$$release.json"; \
	done
endif

.PHONY: upgrade-operator
upgrade-operator: binaries ## Hand running networks from the operators of ea1cc75, b9989e2c and d0957b77 to this one; no pod may be replaced
	@for release in ea1cc75 b9989e2c d0957b77; do \
		scripts/step.sh "build-operator-$$release" scripts/released.sh "$$release" bizra-operator; \
	done
	@tests/with.sh control-plane released-operator -- tests/cargo-test.sh --test api_server --test campaign -- --ignored upgrade::

##@ End-to-end tests

.PHONY: e2e-projections
e2e-projections: setup ## Project a chain into five real stores with KILLS=50 kills, compare all data, and test the explorer in a browser
	@BIZRA_KILLS=$(or $(KILLS),50) scripts/step.sh e2e-projections tests/services/projections/all.sh

.PHONY: e2e
e2e: ## Run every end-to-end scenario under load
	@tests/e2e/test.sh all

.PHONY: e2e-long
e2e-long: ## Run every end-to-end scenario, with faults that last five minutes
	@BIZRA_E2E_LONG=1 tests/e2e/test.sh all

.PHONY: e2e-ipv6
e2e-ipv6: ## Run the end-to-end tests of networks and gateways on an IPv6-only cluster
	@BIZRA_CLUSTER_FAMILY=ipv6 tests/e2e/test.sh all on_kubernetes:: platforms:: gateway::payments security::unrelated_pods

.PHONY: e2e-alerts
e2e-alerts: ## Test the alerts with a real Prometheus and Alertmanager: none for QUIET=60 minutes, then one for each fault
	@QUIET=$(or $(QUIET),60) tests/e2e/test.sh alerts

.PHONY: e2e-restore
e2e-restore: ## Load a chain for SECONDS=300, destroy its cluster and restore it from its backup, twice
	@BIZRA_LOAD_SECONDS=$(or $(SECONDS),300) tests/e2e/test.sh restore

.PHONY: e2e-regions
e2e-regions: ## Run one chain on four clusters: ROUNDS=10 simultaneous updates, a partition of PARTITION=300 seconds, and a lost cluster
	@BIZRA_ROUNDS=$(or $(ROUNDS),10) BIZRA_PARTITION_SECONDS=$(or $(PARTITION),300) tests/e2e/regions.sh

.PHONY: e2e-logs
e2e-logs: ## Run the scenarios of make test-system and check that a real OpenSearch accepts every log line
	@BIZRA_LOGS=1 tests/e2e/test.sh

.PHONY: e2e-traces
e2e-traces: binaries ## Follow a payment from the client to its block on every node, in a real Jaeger
	@scripts/step.sh e2e-traces tests/with.sh jaeger -- tests/cargo-test.sh --test monitoring -- --ignored traces::

.PHONY: e2e-repeat
e2e-repeat: ## Measure recovery from each fault N=10 times; fails if no block is finalized for 3 s; JSON in target/e2e/
	@mkdir -p target/e2e
	@tests/e2e/test.sh repeat --repeats $(or $(N),10) --out target/e2e/repeat.json

.PHONY: e2e-argocd
e2e-argocd: binaries ## Install, change, heal and delete a network with a real Argo CD; no CRD, volume or key may be lost
	@scripts/step.sh e2e-argocd tests/with.sh control-plane edge argocd -- tests/cargo-test.sh --test api_server -- --ignored argocd::

.PHONY: e2e-flux
e2e-flux: binaries ## Package the chart with a real Flux, then install and upgrade the result
	@scripts/step.sh e2e-flux tests/with.sh control-plane flux -- tests/cargo-test.sh --test api_server -- --ignored flux::

.PHONY: audit-rbac
audit-rbac: ## Run every end-to-end scenario and compare the operator's RBAC permissions with those it used; JSON in target/audit/
	@tests/e2e/audit.sh all

##@ Simulation and fault injection

.PHONY: sim
sim: setup ## Simulate SEEDS=1000 networks under faults, or for SECONDS=n, and each Byzantine strategy; SEED=n replays one with its trace
	@scripts/step.sh build-simulator scripts/programs.sh bizra-sim
	@$(BIN)/bizra-sim $(if $(SEED),--seed $(SEED) --trace,$(if $(SECONDS),--seconds $(SECONDS),--seeds $(or $(SEEDS),1000)))
	@$(if $(SEED),,$(BIN)/bizra-sim pace)
	@$(if $(SEED),,$(BIN)/bizra-sim catch-up)
	@$(if $(SEED),,$(BIN)/bizra-sim clients)

.PHONY: sim-determinism
sim-determinism: setup ## Simulate SEEDS=1000 networks twice, with different thread counts, and compare the hashes
	@scripts/step.sh build-simulator scripts/programs.sh bizra-sim
	@$(BIN)/bizra-sim determinism --seeds $(or $(SEEDS),1000)

.PHONY: sim-planted
sim-planted: setup ## Inject bugs into the consensus core one at a time; the simulator must find each within SEEDS=1000
	@scripts/step.sh build-planted cargo build --locked --workspace --features bizra-simulator/planted --bin bizra-planted
	@$(BIN)/bizra-planted --seeds $(or $(SEEDS),1000) --seed-file tests/simulator/planted-seeds.txt $(if $(RECORD),--record)

.PHONY: mutants
mutants: setup ## Run mutation tests on the consensus core and the signing record (over an hour); FILTER=regex selects some
	@tests/mutants.sh $(if $(FILTER),'$(FILTER)')

.PHONY: fuzz
fuzz: setup ## Fuzz every decoder for SECONDS=60 each; TARGET=name fuzzes one
	@SECONDS_EACH=$(or $(SECONDS),60) TARGET=$(TARGET) tests/fuzz/fuzz.sh

.PHONY: twins
twins: setup ## Simulate every partition of four validators and one twin for four views, then a sample with seven validators
	@scripts/step.sh build-simulator scripts/programs.sh bizra-sim
	@$(BIN)/bizra-sim twins
	@$(BIN)/bizra-sim twins --validators 7 --twins 2 --sample 20000

.PHONY: model
model: setup ## Model-check the consensus core within VIEWS=2 and CRASHES=0, for at most SECONDS=600
	@scripts/step.sh build-simulator scripts/programs.sh bizra-sim
	@$(BIN)/bizra-sim model --views $(or $(VIEWS),2) --crashes $(or $(CRASHES),0) --seconds $(or $(SECONDS),600)

.PHONY: model-operator
model-operator: setup ## Model-check the operator's plans under crashes, stale reads, faults and edits, for at most SECONDS=120 each
	@SECONDS_EACH=$(or $(SECONDS),120) cargo test --locked --package bizra-operator-core --lib controllers::model -- --ignored --nocapture

.PHONY: crash-campaign
crash-campaign: setup ## Inject a fault at every step of the operator on a real API server (resumes; LIMIT=n, ONLY=regex); results in target/campaign/
	@scripts/step.sh build-campaign scripts/programs.sh bizra-crash-campaign
	@BIZRA_CLUSTER_BIN=$$(tools/cluster/build.sh control-plane) $(BIN)/bizra-crash-campaign $(if $(LIMIT),--limit $(LIMIT)) $(if $(ONLY),--only '$(ONLY)')

.PHONY: lifecycle
lifecycle: setup ## Take SEEDS=20 networks through OPERATIONS=100 random incidents each, JOBS=6 at a time, on a real API server and scheduler; SEED=n replays one
	@scripts/step.sh build-campaign scripts/programs.sh bizra-crash-campaign
	@echo "the first seed is $(or $(SEED),1)"
	@tests/with.sh control-plane -- $(BIN)/bizra-crash-campaign lifecycle --first-seed $(or $(SEED),1) \
		--seeds $(or $(SEEDS),$(if $(SEED),1,20)) --operations $(or $(OPERATIONS),100) --jobs $(or $(JOBS),6)

.PHONY: backup-lifecycle
backup-lifecycle: setup ## Take SEEDS=500 backups through random incidents and restore them; SEED=n replays one
	@BIZRA_BACKUP_FIRST_SEED=$(or $(SEED),1) BIZRA_BACKUP_SEEDS=$(or $(SEEDS),$(if $(SEED),1,500)) \
		tests/cargo-test.sh --package bizra-node-core --lib -- --nocapture backup::tests::lifecycle::random_incidents

.PHONY: planted-backup
planted-backup: setup ## Inject bugs into the backup one at a time; its lifecycle test must find each within 100 seeds
	@tests/cargo-test.sh --package bizra-node-core --lib -- --nocapture --ignored backup::tests::lifecycle::

.PHONY: planted-copy
planted-copy: setup ## Let a copied key ignore its peers; the other nodes must detect the conflicting signatures
	@# The test replaces the node in $(BIN) with the faulty one, which starts only with BIZRA_PLANTED.
	@trap '$(MAKE) --no-print-directory binaries' EXIT; \
		BIZRA_PLANTED=1 scripts/step.sh planted-copy tests/cargo-test.sh --features bizra-node/planted --test node processes::copied

.PHONY: planted-operator
planted-operator: setup ## Inject bugs into the operator one at a time; the crash campaign or the lifecycle test must find each
	@scripts/step.sh build-planted-operator cargo build --locked --workspace --features bizra-campaign/planted --bin bizra-planted-operator
	@BIZRA_CLUSTER_BIN=$$(tools/cluster/build.sh control-plane) $(BIN)/bizra-planted-operator

.PHONY: faults-node
faults-node: binaries ## Test real validators with KILLS=300 kills, CUTS=100 power cuts and FLIPS=240 flipped bytes at RATE=400 (half an hour); JSON in target/faults/
	@scripts/step.sh build-faults scripts/programs.sh bizra-faults
	@tests/faults/run.sh $(BIN)/bizra-node --kills $(or $(KILLS),300) --cuts $(or $(CUTS),100) --flips $(or $(FLIPS),240) \
		$(if $(RATE),--rate $(RATE)) $(if $(SEED),--seed $(SEED))

.PHONY: soak
soak: build-dist-node ## Run VALIDATORS=4 with ACCOUNTS=1000000 for MINUTES=30 at RATE=n and check for losses and slowdowns; MODE=fit|archive|default|undersized|foreign|unfunded|funded fills file systems of SIZE=1024 MiB instead, TIMES=10 over; JSON in target/soak/
	@scripts/step.sh build-faults $(BUILD_DIST) --bin bizra-faults
ifdef MODE
	@tests/faults/full.sh $(DIST) --mode $(MODE) $(if $(SIZE),--size $(SIZE)) $(if $(TIMES),--times $(TIMES)) $(if $(RATE),--rate $(RATE))
else
	@$(DIST)/bizra-faults soak --node $(DIST)/bizra-node --minutes $(or $(MINUTES),30) $(if $(ACCOUNTS),--accounts $(ACCOUNTS)) \
		$(if $(RATE),--rate $(RATE)) $(if $(VALIDATORS),--validators $(VALIDATORS)) $(if $(SIGN_LIVE),--sign-live) \
		$(if $(KEEP),--keep-blocks $(KEEP)) $(if $(ERA),--epoch-blocks $(ERA))
endif

.PHONY: flood
flood: build-dist-node ## Flood validators with hostile clients and peers at RATE=3000, and measure P99 and memory; JSON in target/flood/
	@scripts/step.sh build-faults $(BUILD_DIST) --bin bizra-faults
	@$(DIST)/bizra-faults flood --node $(DIST)/bizra-node --rate $(or $(RATE),3000)

.PHONY: catch-up
catch-up: setup ## Cut a member's half-used link of MBITS="10 100" for 15 s, and measure the time and traffic of its catch-up
	@BIZRA_IDLE_CORES=1 BIZRA_LINK_MBITS="$(or $(MBITS),10 100)" tests/cargo-test.sh --package bizra-node --tests -- --ignored --nocapture bandwidth::

.PHONY: mutate-crs
mutate-crs: setup ## Edit every field of every resource TRANSITIONS=2000 times on a real API server; SEED=n replays a run; JSON in target/mutate/
	@scripts/step.sh build-mutate-crs scripts/programs.sh bizra-mutate-crs
	@BIZRA_CLUSTER_BIN=$$(tools/cluster/build.sh control-plane) $(BIN)/bizra-mutate-crs --transitions $(or $(TRANSITIONS),2000) $(if $(SEED),--seed $(SEED))

##@ Benchmarks

.PHONY: bench-scale
bench-scale: setup ## Simulate finality and traffic for 4 to 100 validators in five regions; JSON in target/bench/
	@scripts/step.sh build-simulator scripts/programs.sh bizra-sim
	@$(BIN)/bizra-sim scale --out target/bench/scale.json

.PHONY: bench
bench: build-dist-node ## Judge the speed objective on shared and dedicated cores, with ACCOUNTS=1000000 at RATE=10000 for SECONDS=180 each (12 minutes; MODE=signed|opaque); JSON in target/bench/
	@scripts/step.sh build-bench $(BUILD_DIST) --bin bizra-bench
	@$(DIST)/bizra-bench --node $(DIST)/bizra-node --accounts $(or $(ACCOUNTS),1000000) --duration $(or $(SECONDS),180) \
		$(if $(RATE),--rate $(RATE)) $(if $(MODE),--mode $(MODE))

.PHONY: bench-sizing
bench-sizing: build-dist-node ## Measure a validator's cores, writes and growth at RATES=0,100,1000,10000 for SECONDS=60 each, with ACCOUNTS=10000; JSON in target/bench/
	@scripts/step.sh build-bench $(BUILD_DIST) --bin bizra-bench
	@$(DIST)/bizra-bench --node $(DIST)/bizra-node $(if $(ACCOUNTS),--accounts $(ACCOUNTS)) --duration $(or $(SECONDS),60) \
		sizing $(if $(RATES),--rates $(RATES))

.PHONY: bench-state
bench-state: build-dist-node ## Measure memory, snapshots, restarts and joins with ACCOUNTS=100000,1000000,10000000 at RATE=1000 (15 GB of disk; FULL=1 joins under load, with epochs of 4096 blocks); JSON in target/bench/
	@scripts/step.sh build-bench $(BUILD_DIST) --bin bizra-bench
	@$(DIST)/bizra-bench --node $(DIST)/bizra-node --rate $(or $(RATE),1000) state $(ACCOUNTS) \
		$(if $(FULL),--epoch-blocks 4096 --join-under-load)

.PHONY: bench-accounts
bench-accounts: build-dist-node ## Compare the CPU time of a transfer with ACCOUNTS=10000000 and with 10,000, at RATE=3000; JSON in target/bench/
	@scripts/step.sh build-bench $(BUILD_DIST) --bin bizra-bench
	@$(DIST)/bizra-bench --node $(DIST)/bizra-node --rate $(or $(RATE),3000) accounts $(ACCOUNTS)

.PHONY: bench-against
bench-against: build-dist-node ## Compare this node with the binary OTHER, side by side at RATE=5000 each, with ACCOUNTS=10000 (five minutes; OTHER_LOAD=1 adds this node under the load of OTHER)
	@scripts/step.sh build-bench $(BUILD_DIST) --bin bizra-bench
	@$(DIST)/bizra-bench --node $(DIST)/bizra-node --rate $(or $(RATE),5000) $(if $(ACCOUNTS),--accounts $(ACCOUNTS)) --duration 10 --runs 6 \
		against $(OTHER) $(if $(OTHER_LOAD),--other-load)

.PHONY: bench-alternating
bench-alternating: build-dist-node ## Compare this node with the binary OTHER in RUNS=6 alternating pairs, with ACCOUNTS=1000000 (LOADS=sequential,quiet,moderate,light,steady,peak,overload,follower,delayed-light,delayed; RATE=10000, PEAK=15000, SECONDS=20); JSON in target/bench/
	@scripts/step.sh build-bench $(BUILD_DIST) --bin bizra-bench
	@$(DIST)/bizra-bench --node $(DIST)/bizra-node --accounts $(or $(ACCOUNTS),1000000) $(if $(RATE),--rate $(RATE)) --duration $(or $(SECONDS),20) \
		--runs $(or $(RUNS),6) alternating $(OTHER) $(if $(LOADS),--loads $(LOADS)) $(if $(PEAK),--peak-rate $(PEAK))

.PHONY: bench-assets
bench-assets: build-dist-node ## Compare asset payments with coin transfers, and those with the binary OTHER, in turns at saturation (RUNS=6, ACCOUNTS=10000); JSON in target/bench/
	@scripts/step.sh build-bench $(BUILD_DIST) --bin bizra-bench
	@$(DIST)/bizra-bench --node $(DIST)/bizra-node --rate $(or $(RATE),30000) $(if $(ACCOUNTS),--accounts $(ACCOUNTS)) --duration 4 --runs $(or $(RUNS),6) assets $(OTHER)

.PHONY: bench-cores
bench-cores: build-dist-node ## Measure one saturated validator on 1, 2, 4 and more cores, with ACCOUNTS=1000000 and RATE=40000 offered; JSON in target/bench/
	@scripts/step.sh build-bench $(BUILD_DIST) --bin bizra-bench
	@$(DIST)/bizra-bench --node $(DIST)/bizra-node --accounts $(or $(ACCOUNTS),1000000) --rate $(or $(RATE),40000) --duration 5 cores

.PHONY: bench-backup
bench-backup: build-dist-node ## Compare the throughput of networks with and without a backup, in turns at saturation (PAIRS=6); JSON in target/bench/
	@scripts/step.sh build-bench $(BUILD_DIST) --bin bizra-bench
	@tests/with.sh s3 -- $(DIST)/bizra-bench --node $(DIST)/bizra-node --rate $(or $(RATE),15000) --duration 10 --runs $(or $(PAIRS),6) backup

.PHONY: bench-restore
bench-restore: build-dist-node ## Restore ACCOUNTS=1000000 accounts with eight transfers each, and a tenth of that (10 GB of disk); JSON in target/bench/
	@scripts/step.sh build-bench $(BUILD_DIST) --bin bizra-bench
	@tests/with.sh s3 -- $(DIST)/bizra-bench --node $(DIST)/bizra-node restore $(ACCOUNTS)

.PHONY: bench-links
bench-links: setup ## Measure what the links of EPOCHS=308000 epochs, a year at 40 blocks per second, and of a tenth of that cost a restore
	@BIZRA_BACKUP_EPOCHS=$(or $(EPOCHS),308000) tests/cargo-test.sh --package bizra-node-core --lib -- --nocapture backup::tests::links::ten_times

.PHONY: bench-payout
bench-payout: ROWS = 10000,100000
bench-payout: setup ## Time payouts of ROWS=10000,100000 on one validator (PROFILE=dev builds faster)
	@BIZRA_PAYOUT_ROWS=$(ROWS) tests/cargo-test.sh --profile $(or $(PROFILE),dist) --test node -- --nocapture payout_large::each_row

.PHONY: bench-edge
bench-edge: build-dist-node ## Measure the latency that full nodes and gateways add at RATE=10000 (MODE=signed checks signatures); JSON in target/bench/edge.json
	@scripts/step.sh build-bench-edge $(BUILD_DIST) --bin bizra-bench-edge
	@BIZRA_EDGE_BIN=$$(tools/servers/edge/build.sh) $(DIST)/bizra-bench-edge --node $(DIST)/bizra-node $(if $(RATE),--rate $(RATE)) \
		$(if $(filter signed,$(MODE)),--signed)

.PHONY: bench-sdks
bench-sdks: PROFILE = dist
bench-sdks: BUILT = $(CARGO_TARGET_DIR)/$(PROFILE:dev=debug)
bench-sdks: setup ## Measure the throughput of the SDKs through a gateway, and open large stores (PARTS=limited,lifted,opening, SDKS=rust,service,python,typescript, RUNS=3, PAYMENTS=10000; PROFILE=dev builds faster); JSON in target/bench/
	@scripts/step.sh build-bench-sdks cargo build --profile $(PROFILE) --locked --workspace --bin=bizra-{node,worker,bench-sdks}
	@scripts/step.sh build-typescript tests/with.sh nodejs -- tests/npm.sh build
	@BIZRA_NODE_BINARY=$(BUILT)/bizra-node tests/with.sh edge postgres nodejs python -- $(BUILT)/bizra-bench-sdks \
		$(if $(PARTS),--parts $(PARTS)) $(if $(SDKS),--sdks $(SDKS)) $(if $(RUNS),--runs $(RUNS)) $(if $(PAYMENTS),--payments $(PAYMENTS))

.PHONY: bench-projections
bench-projections: build-dist ## Measure how fast TRANSACTIONS=200000 reach PostgreSQL and Kafka, against plain COPY and a plain producer; JSON in target/bench/
	@scripts/step.sh build-bench-projections $(BUILD_DIST) --bin bizra-bench-projections
	@BIZRA_POSTGRES=$$(tools/servers/postgres.sh) BIZRA_KAFKA=$$(tools/servers/java/build.sh kafka) BIZRA_NODE_BINARY=$(DIST)/bizra-node \
		$(DIST)/bizra-bench-projections $(if $(TRANSACTIONS),--transactions $(TRANSACTIONS)) $(if $(RATE),--rate $(RATE))

.PHONY: bench-traces
bench-traces: build-dist-node ## Measure throughput with and without tracing to a real Jaeger (STARTS=10, RATE=40000)
	@scripts/step.sh build-jaeger tools/servers/monitoring/go.sh jaeger
	@scripts/step.sh build-bench-traces $(BUILD_DIST) --bin bizra-bench-traces
	@BIZRA_JAEGER=$$(tools/servers/monitoring/go.sh jaeger) BIZRA_NODE_BINARY=$(DIST)/bizra-node $(DIST)/bizra-bench-traces

.PHONY: bench-peer
bench-peer: build-dist-node ## Compare BIZRA with stock and tuned CometBFT (40 minutes; less with MODE=signed|opaque or QUICK=1); JSON in target/bench/peer.json
	@scripts/step.sh build-bench $(BUILD_DIST) --bin bizra-bench
	@scripts/step.sh build-peer bench/cometbft/build.sh
	@scripts/step.sh cometbft-unit tests/go-unit.sh bench/cometbft ./internal/...
	@$(DIST)/bizra-bench --node $(DIST)/bizra-node $(if $(MODE),--mode $(MODE)) peer --programs "$$(bench/cometbft/build.sh)" $(if $(QUICK),--quick)

.PHONY: bench-regions
bench-regions: build-dist-node ## Compare latency and traffic with CometBFT at RATE=1000 and DELAYS=0,10,20,25,45 ms one way (RUNS=3, ten minutes); JSON in target/bench/
	@scripts/step.sh build-bench $(BUILD_DIST) --bin bizra-bench
	@scripts/step.sh build-peer bench/cometbft/build.sh
	@$(DIST)/bizra-bench --node $(DIST)/bizra-node --rate $(or $(RATE),1000) --duration 10 --accounts 1000 --runs $(or $(RUNS),3) \
		regions --programs "$$(bench/cometbft/build.sh)" $(if $(DELAYS),--delays $(DELAYS))

.PHONY: bench-operator
bench-operator: build-dist ## Compare the operator with a minimal Go operator at 1,000 and 5,000 nodes (half an hour, or 4 minutes with QUICK=1); JSON in target/bench/
	@scripts/step.sh build-bench-operator $(BUILD_DIST) --bin bizra-bench-operator
	@scripts/step.sh build-bench-peer bench/operator/peer/build.sh
	@BIZRA_CLUSTER_BIN=$$(BIZRA_CLUSTER_SOURCE=1 tools/cluster/build.sh) $(DIST)/bizra-bench-operator --operator $(DIST)/bizra-operator \
		--peer "$$(bench/operator/peer/build.sh)" $(if $(QUICK),--quick)
