#!/usr/bin/env bash
# What needs no running hub: format, lints, unit tests and the rules of the house.
set -euo pipefail
cd "$(dirname "$0")/.."

scripts/cargo.sh fmt --all -- --check
scripts/cargo.sh clippy --release --ignore-rust-version --workspace --all-targets -- -D warnings
# The simulation's stories take a minute.
scripts/unoptimized.sh test --lib --bins -- --skip sim::stories
scripts/unoptimized.sh test --test it house::
