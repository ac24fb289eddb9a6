# The commands of this checkout; `make help` lists them. The work is done by scripts/.

# Compiled code and RocksDB live in a cache outside the checkout; set either to move them.
export ROOST_CACHE ?= $(HOME)/.cache/roost
export CARGO_TARGET_DIR ?= $(ROOST_CACHE)/target

NODES ?=
ADDRESS ?=
DATA ?= roost-data
DEMO ?=
MINUTES ?= 10
FAULTS ?=
OLD ?=
P ?=
T ?=
OPTIMIZED ?=
SUITE ?= it
SECONDS_EACH ?= 300
SKIP ?=
ONLY ?=
WITH ?=
SITE ?=
CARGO := scripts/dev-cargo.sh
SETUP := scripts/setup.sh
PREFLIGHT := scripts/preflight.py
TEST := python3 -B scripts/test_runner
QUICK = $(if $(filter-out 0,$(OPTIMIZED)),,ROOST_QUICK=1)
CLUSTER = $(if $(NODES),--nodes $(NODES)) $(if $(ADDRESS),--first-address $(ADDRESS)) --data "$(patsubst ~/%,$(HOME)/%,$(DATA))"

.DEFAULT_GOAL := help
.PHONY: help setup build dev check unit it test test-all test-unprivileged test-clients test-endpoints chaos package test-install test-containers test-kubernetes fuzz advisories bench fmt lint doc docs pictures clean-data

help: ## list the commands
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

setup: ## install all that is missing on this machine; the other commands install what they need
	@$(SETUP) build nodes tests servers faults

build: ## build an optimized ./roost and ./roost-load, to measure with
	@$(SETUP) build
	@$(PREFLIGHT) release
	@scripts/build.sh

dev: ## build ./roost quickly and start a cluster on this machine (NODES=3 ADDRESS=127.0.0.1 DATA=roost-data; DEMO=1 adds a fleet; OPTIMIZED=1 uses the build of `make test`)
	@$(SETUP) build nodes
	@$(PREFLIGHT) dev $(CLUSTER)
	@$(QUICK) scripts/build.sh --dev
	@./roost dev $(CLUSTER) $(if $(filter-out 0,$(DEMO)),--demo)

check: ## format, house rules, clippy and unit tests
	@$(SETUP) build
	@$(PREFLIGHT) test
	@$(TEST) quick --skip stories::

unit: ## unit tests of P=CRATE, or of all crates, whose names contain T=FILTER
	@$(SETUP) build
	@$(PREFLIGHT) test
	@$(QUICK) scripts/unit.sh "$(P)" $(T)

it: ## integration tests whose names contain T=FILTER (SUITE=it; OPTIMIZED=1 uses the build of `make test`)
	@$(SETUP) build nodes tests servers
	@$(PREFLIGHT) test
	@$(QUICK) scripts/it.sh $(SUITE) $(T)

test: setup ## lints, and the tests of data, rights and compatibility (WITH="GROUP…" ONLY="STEP…" SKIP="NAME…")
	@$(PREFLIGHT) test --all-tests
	@$(TEST) --with $(WITH) --only $(ONLY) --skip $(SKIP)

test-all: WITH = all
test-all: test ## `make test` with all the groups that it leaves out

test-unprivileged: ## the part of `make test-all` that needs neither port 443 nor test packages
	@$(SETUP) build
	@$(PREFLIGHT) test
	@$(TEST) unprivileged --with all --skip $(SKIP)

test-clients: ## clients that take too long to install for `make test` (T=NAME… selects some)
	@scripts/test-clients.sh $(T)

test-endpoints: ## routes to every kind of server, also under kills; installs the servers (needs micromamba, a JDK, Maven and Go)
	@$(SETUP) build nodes tests servers
	@scripts/test-endpoints.sh

chaos: ## break a cluster for MINUTES=10 (FAULTS=kill,pause,…; as root: networks and disks, too)
	@$(SETUP) build nodes tests servers faults
	@scripts/build.sh
	@scripts/chaos.sh --minutes $(MINUTES) $(if $(FAULTS),--faults $(FAULTS))

package: ## build a Debian package, an archive, their SBOM, licences and checksums into dist/, and test their binary (PROFILE=FILE or none; SITE=none)
	@$(SETUP) build nodes
	@[ "$(SITE)" = none ] || scripts/build-manual.py >/dev/null || { echo "SITE=none packs the manual without its site" >&2; exit 1; }
	@$(PREFLIGHT) dist
	@built=$$(scripts/build-dist.sh) && install -s "$$built/roost" roost.new && mv -f roost.new roost
	@"$$(scripts/python-env.sh)" scripts/smoke.py ./roost
	@SITE=$(if $(filter none,$(SITE)),none,target/manual) scripts/package.sh

test-install: ## as root: install, upgrade (from OLD=BINARY), rescue and restore in Debian containers
	@$(SETUP) build
	@scripts/build.sh
	@scripts/test-install.sh roost $(OLD)

test-containers: ## as root: build the images, and run and upgrade (from OLD=BINARY) the Compose cluster with Podman
	@$(SETUP) build
	@scripts/build.sh
	@scripts/test-containers.sh roost $(OLD)

test-kubernetes: ## as root: install, upgrade (from OLD=BINARY), repair and grow the Helm chart's cluster on a private Kubernetes
	@$(SETUP) build
	@scripts/build.sh
	@scripts/test-kubernetes.sh roost $(OLD)

fuzz: ## property tests with a random seed, and a random search in the AMQP and Kafka decoders and the AMQP engine (SECONDS_EACH=300)
	@$(SETUP) build
	PROPTEST_RNG_SEED=$(shell od -An -N4 -tu4 /dev/urandom | tr -d ' ') $(CARGO) test --lib --no-fail-fast
	@scripts/fuzz.sh $(SECONDS_EACH)

advisories: ## fetch the RustSec database, and check the dependencies against it (needs cargo-deny or micromamba)
	@scripts/check-dependencies.sh advisories

bench: ## measure the packaged binary, also beside other brokers (needs a JDK and Maven); the results go to benches/results/
	@$(SETUP) build nodes tests servers
	@benches/run.sh

fmt: ## format the code
	@cargo fmt --all

lint: ## clippy on everything, warnings are errors
	@$(SETUP) build
	@scripts/clippy.sh

doc: ## build the Rust docs, private items included; warnings are errors
	@$(SETUP) build
	@scripts/doc.sh

docs: ## build the manual as a searchable site in target/manual, and check its links (needs mdbook or micromamba)
	@scripts/build-manual.py

pictures: ## replace the manual's pictures with screenshots of the demo fleet
	@$(SETUP) build nodes tests
	@scripts/build.sh --dev
	@NODE_PATH=$$(scripts/node-env.sh api/http/ui) node scripts/take-pictures.js

clean-data: ## delete the development cluster's data (DATA=roost-data)
	@scripts/clean-data.sh "$(DATA)"
