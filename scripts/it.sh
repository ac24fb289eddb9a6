#!/usr/bin/env bash
# Runs one integration test program against the development build, or against ROOST_BINARY if that is set.
# scripts/it.sh SUITE [FILTER...]     SUITE is `it`, or a test program of chaos/tests such as `recovery`
set -euo pipefail
cd "$(dirname "$0")/.."

suite=$1
shift
if [ -z "${ROOST_BINARY:-}" ]; then
  scripts/build.sh --dev --test "$suite" >/dev/null
  export ROOST_BINARY=$PWD/roost
fi
ROOST_PYTHON=$(scripts/python-env.sh)
ROOST_NODE_PATH=$(scripts/node-env.sh)
export ROOST_PYTHON ROOST_NODE_PATH
exec python3 -B scripts/test_runner/scratch.py scripts/dev-cargo.sh test --test "$suite" -- "$@"
