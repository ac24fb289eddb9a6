#!/usr/bin/env bash
# Runs a cargo command (build, test or check) in the development profile, which `make dev` and the tests use.
set -euo pipefail
cd "$(dirname "$0")/.."

# Selecting fewer packages would change the features of dependencies, and compile them again.
exec scripts/cargo.sh "$1" --workspace --no-default-features "${@:2}"
