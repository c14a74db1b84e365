# BIZRA: `make help` lists what there is. `make demo` and `make test` do all the set-up they need.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

export BIZRA_CACHE ?= $(HOME)/.cache/bizra
export CARGO_TARGET_DIR ?= $(CURDIR)/target
export BIZRA_IMAGE ?= localhost/bizra:dev
BIN := $(CARGO_TARGET_DIR)/release
DIST := $(CARGO_TARGET_DIR)/dist
SEEDS ?= 1000

# CLUSTER is the Kubernetes of demo and end-to-end tests: embedded, kind, k3d or minikube. A KUBECONFIG of the shell may lead to
# production, so that only one that is named to make itself counts: make demo KUBECONFIG=path
ifeq ($(origin KUBECONFIG),command line)
export CLUSTER := existing
else
export CLUSTER ?= embedded
export SHELL_KUBECONFIG := $(KUBECONFIG)
unexport KUBECONFIG
endif

.PHONY: help
help: ## Show this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: check
check: ## Say what on this machine is in the way, with its remedy; changes nothing
	@scripts/check.sh

.PHONY: setup
setup: ## Install what builds and tests need (quiet when all is there)
	@scripts/setup.sh tools/cluster/packages.txt

.PHONY: build
build: setup ## Build operator and node
	@scripts/step.sh build cargo build --release --locked --workspace --bin bizra-operator --bin bizra-node --bin bizra-projection --bin kubectl-bizra

.PHONY: build-dist
build-dist: setup ## Build operator and node as the image has them: slower to build, faster to run
	@scripts/step.sh build-dist cargo build --profile dist --locked --workspace --bin bizra-operator --bin bizra-node --bin bizra-projection

.PHONY: devnet
devnet: ## Run four validators on this machine without Kubernetes, and send payments; Ctrl-C ends it
	@scripts/devnet.sh

.PHONY: demo
demo: ## Run a four-validator network on a real Kubernetes and finalise 10,000 transactions
	@scripts/demo.sh

.PHONY: demo-down
demo-down: ## Remove the demo and its cluster, and check that nothing is left
	@scripts/demo-down.sh

.PHONY: test
test: ## Run every test; ends with the number passed and failed
	@tests/run.sh

.PHONY: test-unit
test-unit: build ## Run the Rust tests; of Kubernetes only the API server is started
	@BIZRA_CLUSTER_BIN=$$(tools/cluster/build.sh) BIZRA_EDGE_BIN=$$(tests/edge/build.sh) BIZRA_POSTGRES=$$(tests/projections/build.sh) \
		BIZRA_KAFKA=$$(tests/projections/java.sh kafka) BIZRA_PROMETHEUS=$$(tests/monitoring/prometheus.sh) BIZRA_NODE_BINARY=$(BIN)/bizra-node cargo test --release --locked --workspace --exclude bizra-e2e

.PHONY: test-edge
test-edge: build ## Test the gateway of the operator's making with a real Envoy, rate-limit service and Redis and a real identity provider
	@BIZRA_EDGE_BIN=$$(tests/edge/build.sh) BIZRA_HYDRA=$$(tests/edge/hydra/build.sh) BIZRA_NODE_BINARY=$(BIN)/bizra-node \
		scripts/step.sh test-edge cargo test --release --locked --workspace --test edge --test streams --test hydra -- --include-ignored

.PHONY: e2e-projections
e2e-projections: build ## Write a chain under load into five real stores while both are killed KILLS=50 times, and compare everything; look at the explorer in a browser
	@BIZRA_POSTGRES=$$(tests/projections/build.sh) BIZRA_KAFKA=$$(tests/projections/java.sh kafka) BIZRA_CASSANDRA=$$(tests/projections/java.sh cassandra) \
		BIZRA_MONGODB=$$(tests/projections/mongodb.sh) BIZRA_EDGE_BIN=$$(tests/edge/build.sh) BIZRA_NODE_BINARY=$(BIN)/bizra-node BIZRA_KILLS=$(or $(KILLS),50) \
		scripts/step.sh e2e-projections cargo test --release --locked --workspace --test projections --test topics --test stores --test browser \
		-- --include-ignored --test-threads 1

.PHONY: test-compiled
test-compiled: setup ## Run the node's tests with RocksDB and allocator compiled, as in the release image (half an hour the first time)
	@scripts/step.sh test-compiled tests/compiled.sh

.PHONY: test-e2e
test-e2e: ## Run the end-to-end tests on the cluster that fit into CI
	@tests/e2e/test.sh

.PHONY: e2e
e2e: ## Run every end-to-end scene under load; fails if no block is finalised for 3 s in any of them
	@tests/e2e/test.sh all

.PHONY: e2e-long
e2e-long: ## As e2e, with faults that last five minutes
	@BIZRA_E2E_LONG=1 tests/e2e/test.sh all

.PHONY: e2e-ipv6
e2e-ipv6: ## Run the end-to-end tests of networks and gateways on a cluster that knows IPv6 alone
	@BIZRA_CLUSTER_FAMILY=ipv6 tests/e2e/test.sh

.PHONY: e2e-alerts
e2e-alerts: ## Have a real Prometheus and Alertmanager watch networks, QUIET=60 minutes long without a fault, then with some: each alert must come in time, and go
	@QUIET=$(or $(QUIET),60) tests/e2e/test.sh alerts

.PHONY: e2e-logs
e2e-logs: ## Run the end-to-end tests that fit into CI, and put every line of the product's pods into a real OpenSearch: none may be refused
	@BIZRA_LOGS=1 tests/e2e/test.sh

.PHONY: e2e-traces
e2e-traces: build ## Have a real Jaeger show a payment from its client's trace to its block on every node
	@scripts/step.sh build-jaeger tests/monitoring/go.sh jaeger
	@BIZRA_JAEGER=$$(tests/monitoring/go.sh jaeger) BIZRA_NODE_BINARY=$${CARGO_TARGET_DIR:-target}/release/bizra-node \
		scripts/step.sh e2e-traces cargo test --release --locked --workspace --test traces -- --ignored

.PHONY: e2e-repeat
e2e-repeat: ## Break one validator after the other N=10 times in each way: table of fault to voting again; JSON in target/e2e/
	@tests/e2e/test.sh repeat --repeats $(or $(N),10) --out target/e2e/repeat.json

.PHONY: audit-rbac
audit-rbac: ## Run every end-to-end scene and compare the operator's rights with those it used; JSON in target/audit/
	@tests/e2e/audit.sh all

.PHONY: sim
sim: setup ## Simulate SEEDS=1000 networks under faults, or SECONDS=n long, and what one liar costs the others; SEED=n replays one with its trace
	@scripts/step.sh build-simulator cargo build --release --locked --workspace --bin bizra-sim
	@$(BIN)/bizra-sim $(if $(SEED),--seed $(SEED) --trace,$(if $(SECONDS),--seconds $(SECONDS),--seeds $(SEEDS)))
	@$(if $(SEED),,$(BIN)/bizra-sim pace)

.PHONY: sim-determinism
sim-determinism: setup ## Simulate SEEDS=1000 networks twice, on other numbers of threads; every hash must be the same
	@scripts/step.sh build-simulator cargo build --release --locked --workspace --bin bizra-sim
	@$(BIN)/bizra-sim determinism --seeds $(SEEDS)

.PHONY: sim-planted
sim-planted: setup ## Plant bugs into the core one by one; the simulator must find each within two minutes of the processor
	@scripts/step.sh build-planted cargo build --release --locked --workspace --features bizra-simulator/planted --bin bizra-planted
	@$(BIN)/bizra-planted

.PHONY: mutants
mutants: setup ## Change core and signing record in one place at a time; their quick tests must notice (an hour and more); FILTER=regex takes some
	@tests/mutants.sh $(if $(FILTER),'$(FILTER)')

.PHONY: fuzz
fuzz: setup ## Fuzz every decoder for SECONDS=60 each; TARGET=name fuzzes one
	@SECONDS_EACH=$(or $(SECONDS),60) TARGET=$(TARGET) tests/fuzz/fuzz.sh

.PHONY: twins
twins: setup ## Split four validators, one with a twin, in every way for four views; then a sample of seven
	@scripts/step.sh build-simulator cargo build --release --locked --workspace --bin bizra-sim
	@$(BIN)/bizra-sim twins
	@$(BIN)/bizra-sim twins --validators 7 --twins 2 --sample 20000

.PHONY: model
model: setup ## Check the core in every order of messages and timeouts within VIEWS=2, CRASHES=0, at most SECONDS=600
	@scripts/step.sh build-simulator cargo build --release --locked --workspace --bin bizra-sim
	@$(BIN)/bizra-sim model --views $(or $(VIEWS),2) --crashes $(or $(CRASHES),0) --seconds $(or $(SECONDS),600)

.PHONY: model-operator
model-operator: setup ## Check the operator's plans in every order of crashes, stale reads, faults and edits within wider bounds, each for at most SECONDS=120
	@SECONDS_EACH=$(or $(SECONDS),120) cargo test --release --locked --workspace --lib controllers::model -- --ignored --nocapture

.PHONY: crash-campaign
crash-campaign: setup ## Crash, cut off and mislead the operator at every step on a real API server; goes on where it stopped; LIMIT=n ONLY=regex take some; results in target/campaign/
	@scripts/step.sh build-campaign cargo build --release --locked --workspace --bin bizra-crash-campaign
	@BIZRA_CLUSTER_BIN=$$(tools/cluster/build.sh) $(BIN)/bizra-crash-campaign $(if $(LIMIT),--limit $(LIMIT)) $(if $(ONLY),--only '$(ONLY)')

.PHONY: planted-copy
planted-copy: setup ## A copied key that does not believe its peers: the watching nodes must see conflicting signatures
	@scripts/step.sh planted-copy cargo test --release --locked -p bizra-node --features planted --target-dir $(CARGO_TARGET_DIR)/planted --test processes copied

.PHONY: planted-operator
planted-operator: setup ## Plant bugs into the operator one by one; the campaign must find each, and find nothing without them
	@scripts/step.sh build-planted-operator cargo build --release --locked --workspace --features bizra-campaign/planted --bin bizra-planted-operator
	@BIZRA_CLUSTER_BIN=$$(tools/cluster/build.sh) $(BIN)/bizra-planted-operator

.PHONY: bench-scale
bench-scale: setup ## Simulate 4 to 100 validators over five regions: finality and bytes; JSON in target/bench/
	@scripts/step.sh build-simulator cargo build --release --locked --workspace --bin bizra-sim
	@$(BIN)/bizra-sim scale --out target/bench/scale.json

.PHONY: bench
bench: build-dist ## Measure four local validators, signed and opaque or in one MODE, at RATE=10000 a second and up to saturation (ten minutes); JSON in target/bench/
	@scripts/step.sh build-bench cargo build --release --locked --workspace --bin bizra-bench
	@$(BIN)/bizra-bench --node $(DIST)/bizra-node $(if $(RATE),--rate $(RATE)) $(if $(MODE),--mode $(MODE))

.PHONY: bench-against
bench-against: build-dist ## Measure what a change gains: this node and the binary OTHER side by side, at RATE=5000 each (five minutes)
	@scripts/step.sh build-bench cargo build --release --locked --workspace --bin bizra-bench
	@$(BIN)/bizra-bench --node $(DIST)/bizra-node --rate $(or $(RATE),5000) --duration 10 --runs 6 against $(OTHER)

.PHONY: faults-node
faults-node: build ## Kill real validators KILLS=300 times, cut their power CUTS=100 times a file system, flip FLIPS=240 bytes, under RATE=400 transfers a second (root; half an hour); JSON in target/faults/
	@scripts/step.sh build-faults cargo build --release --locked --workspace --bin bizra-faults
	@$(BIN)/bizra-faults run --node $(BIN)/bizra-node --kills $(or $(KILLS),300) --cuts $(or $(CUTS),100) --flips $(or $(FLIPS),240) \
		$(if $(RATE),--rate $(RATE)) $(if $(SEED),--seed $(SEED))

.PHONY: soak
soak: build-dist ## Run a devnet for MINUTES=30 at RATE=n transfers a second, by default as the machine allows: nothing lost, nothing slower or dearer than at first; JSON in target/soak/
	@scripts/step.sh build-faults cargo build --release --locked --workspace --bin bizra-faults
	@$(BIN)/bizra-faults soak --node $(DIST)/bizra-node --minutes $(or $(MINUTES),30) $(if $(RATE),--rate $(RATE))

.PHONY: upgrade
upgrade: build ## Replace four validators of a released version (ea1cc75, or OLD=path/to/bizra-node) one by one under load; JSON in target/upgrade/
	@scripts/step.sh build-faults cargo build --release --locked --workspace --bin bizra-faults
	@$(if $(OLD),,scripts/step.sh build-released scripts/released.sh ea1cc75)
	@$(BIN)/bizra-faults upgrade --node $(BIN)/bizra-node --old "$(or $(OLD),$$(scripts/released.sh ea1cc75))"

.PHONY: upgrade-operator
upgrade-operator: build ## Hand a running network from the operator of a released version (ea1cc75) to this one and back, on a real API server: no pod may be replaced
	@scripts/step.sh build-released-operator scripts/released.sh ea1cc75 bizra-operator
	@BIZRA_RELEASED=$$(dirname "$$(scripts/released.sh ea1cc75 bizra-operator)") BIZRA_CLUSTER_BIN=$$(tools/cluster/build.sh) \
		scripts/step.sh upgrade-operator cargo test --release --locked --workspace --exclude bizra-e2e --test api_server upgrade:: -- --ignored

.PHONY: e2e-argocd
e2e-argocd: build ## Have a real Argo CD install operator and network from a Git repository, change, heal and delete them: no definition, volume or key may go
	@scripts/step.sh build-argocd tests/argocd/build.sh
	@BIZRA_ARGOCD=$$(tests/argocd/build.sh) BIZRA_CLUSTER_BIN=$$(tools/cluster/build.sh) BIZRA_EDGE_BIN=$$(tests/edge/build.sh) \
		scripts/step.sh e2e-argocd cargo test --release --locked --workspace --exclude bizra-e2e --test api_server argocd:: -- --ignored

.PHONY: e2e-flux
e2e-flux: build ## Have a real Flux pack the chart from a Git repository, and install and upgrade what it made
	@scripts/step.sh build-flux tests/flux/build.sh
	@BIZRA_FLUX=$$(tests/flux/build.sh) BIZRA_CLUSTER_BIN=$$(tools/cluster/build.sh) \
		scripts/step.sh e2e-flux cargo test --release --locked --workspace --exclude bizra-e2e --test api_server flux:: -- --ignored

.PHONY: flood
flood: build-dist ## Let hostile clients and peers loose on validators under RATE=3000 transfers a second: P99 of honest clients, memory; JSON in target/flood/
	@scripts/step.sh build-faults cargo build --release --locked --workspace --bin bizra-faults
	@$(BIN)/bizra-faults flood --node $(DIST)/bizra-node --rate $(or $(RATE),3000)

.PHONY: bench-edge
bench-edge: build-dist ## Measure what full nodes and gateways add to the way of a transaction, at RATE=10000 a second; JSON in target/bench/edge.json
	@scripts/step.sh build-bench-edge cargo build --release --locked --workspace --bin bizra-bench-edge
	@BIZRA_EDGE_BIN=$$(tests/edge/build.sh) $(BIN)/bizra-bench-edge --node $(DIST)/bizra-node $(if $(RATE),--rate $(RATE))

.PHONY: bench-projections
bench-projections: build-dist ## Measure how fast a chain of TRANSACTIONS=200000 gets into PostgreSQL and Kafka, beside bare COPY and a bare producer; JSON in target/bench/projections.json
	@scripts/step.sh build-bench-projections cargo build --release --locked --workspace --bin bizra-bench-projections
	@BIZRA_POSTGRES=$$(tests/projections/build.sh) BIZRA_KAFKA=$$(tests/projections/java.sh kafka) BIZRA_NODE_BINARY=$(DIST)/bizra-node \
		$(BIN)/bizra-bench-projections $(if $(TRANSACTIONS),--transactions $(TRANSACTIONS)) $(if $(RATE),--rate $(RATE))

.PHONY: bench-traces
bench-traces: build-dist ## Measure throughput with and without traces to a real Jaeger, STARTS=10 times five pairs of runs at RATE=40000
	@scripts/step.sh build-jaeger tests/monitoring/go.sh jaeger
	@scripts/step.sh build-bench-traces cargo build --release --locked --workspace --bin bizra-bench-traces
	@BIZRA_JAEGER=$$(tests/monitoring/go.sh jaeger) BIZRA_NODE_BINARY=$(DIST)/bizra-node $(BIN)/bizra-bench-traces

.PHONY: bench-peer
bench-peer: build-dist ## Measure ours next to CometBFT, both stock and tuned (20 minutes; QUICK=1: 4); JSON in target/bench/peer.json
	@scripts/step.sh build-bench cargo build --release --locked --workspace --bin bizra-bench
	@scripts/step.sh build-peer bench/cometbft/build.sh
	@$(BIN)/bizra-bench --node $(DIST)/bizra-node peer --programs "$$(bench/cometbft/build.sh)" $(if $(QUICK),--quick)

.PHONY: bench-operator
bench-operator: build-dist ## Measure the operator with 1,000 and 5,000 nodes beside a Go operator of the same shape (half an hour; QUICK=1: 200 nodes, 4 minutes); JSON in target/bench/operator.json
	@scripts/step.sh build-bench-operator cargo build --release --locked --workspace --bin bizra-bench-operator
	@scripts/step.sh build-bench-peer bench/operator/peer/build.sh
	@BIZRA_CLUSTER_BIN=$$(tools/cluster/build.sh) $(BIN)/bizra-bench-operator --operator $(DIST)/bizra-operator \
		--peer "$$(bench/operator/peer/build.sh)" $(if $(QUICK),--quick)

.PHONY: mutate-crs
mutate-crs: setup ## Edit every field of every kind, TRANSITIONS=1000 times, on a real API server: ready, refused or explained, and back; SEED=n replays one chain; JSON in target/mutate/
	@scripts/step.sh build-mutate-crs cargo build --release --locked --workspace --bin bizra-mutate-crs
	@BIZRA_CLUSTER_BIN=$$(tools/cluster/build.sh) $(BIN)/bizra-mutate-crs --transitions $(or $(TRANSITIONS),1000) $(if $(SEED),--seed $(SEED))

.PHONY: cluster-up
cluster-up: ## Start the embedded five-node Kubernetes, or the one that CLUSTER names
	@scripts/cluster.sh up

.PHONY: cluster-down
cluster-down: ## Stop it and remove everything it made
	@scripts/cluster.sh down

.PHONY: cluster-status
cluster-status: ## Show its state
	@scripts/cluster.sh status

.PHONY: image
image: build ## Make the container image and load it into every node
	@scripts/cluster.sh image

.PHONY: release
release: setup ## Write chart, manifest, definitions, parts lists and checksums of a release into dist/; IMAGE=registry/bizra@sha256:… VERSION=0.2.0; with DOWNLOADS=https://… also the plugin, for krew
	@command -v cargo-cyclonedx >/dev/null || scripts/step.sh build-cyclonedx cargo install --locked cargo-cyclonedx --version 0.5.7
	@test -z "$(DOWNLOADS)" || $(MAKE) --no-print-directory build
	@DOWNLOADS="$(DOWNLOADS)" scripts/release.sh

.PHONY: generate
generate: build ## Write all generated files: CRDs in crds/ and in the chart, the references of their fields and of all metrics
	@scripts/generate.sh $(BIN)

.PHONY: fmt
fmt: ## Format the code
	@cargo fmt --all
	@gofmt -w tools/cluster bench/cometbft bench/operator/peer

.PHONY: lint
lint: setup ## Check format, lints and licences
	@scripts/lint.sh

.PHONY: clean
clean: ## Remove build products, but not the cache
	@rm -rf target
