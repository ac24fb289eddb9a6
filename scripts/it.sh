#!/usr/bin/env bash
# Runs one integration test program against the development build, or against ROOST_BINARY if that is set.
# scripts/it.sh SUITE [FILTER...]     SUITE is `it`, or a test program of chaos/tests such as `recovery`
set -euo pipefail
cd "$(dirname "$0")/.."

suite=$1
shift
if [ -z "${ROOST_BINARY:-}" ]; then
  scripts/dev-cargo.sh build --bin roost --test "$suite"
  # Not ./roost, which may be the result of `make build`. The link survives another build of debug/roost.
  target=${CARGO_TARGET_DIR:-${ROOST_CACHE:-$HOME/.cache/roost}/target}
  export ROOST_BINARY=$target/it/roost
  mkdir -p "$target/it"
  ln -f "$target/debug/roost" "$ROOST_BINARY"
fi
# These tests are ignored by default, because they may have to build a release first.
[[ $suite != upgrade || $* == *-ignored* ]] || set -- --include-ignored "${@:-newest_release}"
ROOST_PYTHON=$(scripts/python-env.sh)
ROOST_NODE_PATH=$(scripts/node-env.sh)
export ROOST_PYTHON ROOST_NODE_PATH
exec python3 -B scripts/test_runner/scratch.py scripts/dev-cargo.sh test --test "$suite" -- "$@"
