#!/usr/bin/env bash
# Runs integration tests against a node that is not optimized: the quick way from an edit to a result.
# scripts/it.sh SUITE [FILTER...]     SUITE is `it`, or a test program of chaos/tests such as `recovery`
set -euo pipefail
cd "$(dirname "$0")/.."

target=${CARGO_TARGET_DIR:-${ROOST_CACHE:-$HOME/.cache/roost}/target}
suite=$1
shift
start=$SECONDS
scripts/unoptimized.sh build --bin roost --test "$suite"
# Cargo writes optimized and unoptimized builds to the same path.
export ROOST_BINARY=$target/unoptimized/roost
install -D "$target/release/roost" "$ROOST_BINARY"
ROOST_PYTHON=$(scripts/python-env.sh)
ROOST_NODE_PATH=$(scripts/node-env.sh)
export ROOST_PYTHON ROOST_NODE_PATH
built=$((SECONDS - start))
trap 'echo "built in $built s, tested in $((SECONDS - start - built)) s"' EXIT
scripts/unoptimized.sh test --test "$suite" -- "$@"
