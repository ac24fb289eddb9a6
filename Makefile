# The commands of this checkout; `make help` lists them. The work is done by scripts/.

# Compiled code and RocksDB live in a cache outside the checkout; set either to move them.
export ROOST_CACHE ?= $(HOME)/.cache/roost
export CARGO_TARGET_DIR ?= $(ROOST_CACHE)/target

NODES ?=
DATA ?= roost-data
MINUTES ?= 10
FAULTS ?=
OLD ?=
T ?=
SUITE ?= it
SECONDS_EACH ?= 300
CARGO := scripts/cargo.sh
SETUP := scripts/setup.sh
FLAGS := --release --ignore-rust-version

.DEFAULT_GOAL := help
.PHONY: help setup build dev check it test test-endpoints chaos package test-install fuzz bench fmt lint clean-data

help: ## list the commands
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

setup: ## install all that is missing on this machine; the other commands install what they need
	@$(SETUP) build nodes tests servers faults

build: ## build ./roost
	@$(SETUP) build
	@scripts/build.sh

dev: ## build and start three nodes on this machine (NODES=3 DATA=roost-data)
	@$(SETUP) build nodes
	@scripts/build.sh
	@./roost dev $(if $(NODES),--nodes $(NODES)) --data $(DATA)

check: ## the quick part: format, lints, unit tests and the rules of the house
	@$(SETUP) build
	@scripts/check.sh

it: ## integration tests whose names contain T=FILTER, against an unoptimized node (SUITE=it)
	@$(SETUP) build nodes tests servers
	@scripts/it.sh $(SUITE) $(T)

test: setup ## everything: format, lints, unit and integration tests with real processes and SDKs
	@scripts/test.sh

test-endpoints: ## routes to every kind of server, also under kills; installs the servers (needs micromamba)
	@$(SETUP) build nodes tests servers
	@scripts/test-endpoints.sh

chaos: ## break a cluster for MINUTES=10 (FAULTS=kill,pause,…; as root: networks and disks, too)
	@$(SETUP) build nodes tests faults
	@scripts/build.sh
	@scripts/chaos.sh --minutes $(MINUTES) $(if $(FAULTS),--faults $(FAULTS))

package: ## build a Debian package and an archive with checksums into dist/
	@$(SETUP) build
	@scripts/build.sh --features roost-engine/no-seeded-bugs
	@scripts/package.sh

test-install: ## as root: install, upgrade (from OLD=BINARY), rescue and restore in Debian containers
	@$(SETUP) build
	@scripts/build.sh
	@scripts/test-install.sh roost $(OLD)

fuzz: ## look for bytes that break the AMQP decoders and engine (SECONDS_EACH=300)
	@$(SETUP) build
	@scripts/fuzz.sh $(SECONDS_EACH)

bench: ## measure side by side with other brokers; the table goes to benches/README.md
	@$(SETUP) build nodes tests servers
	@benches/run.sh

fmt: ## format the code
	@cargo fmt --all

lint: ## clippy on everything, warnings are errors
	@$(SETUP) build
	@$(CARGO) clippy $(FLAGS) --workspace --all-targets -- -D warnings

clean-data: ## delete the development cluster's data (DATA=roost-data)
	@if [ -f "$(DATA)/dev.toml" ]; then rm -rf "$(DATA)" && echo "deleted $(DATA)"; \
	elif [ -e "$(DATA)" ]; then echo "$(DATA) was not made by roost dev" >&2; exit 1; fi
