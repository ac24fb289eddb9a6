#!/usr/bin/env bash
# Runs one suite of integration tests against the development build, or against ROOST_BINARY if that is set.
# scripts/it.sh SUITE [FILTER...]     SUITE is `it`, or a module of another test program, such as `recovery`
set -euo pipefail
cd "$(dirname "$0")/.."

suite=$1
shift
program=$suite
for folder in chaos/tests/chaos chaos/sim/tests/simulation benches/tests/benches; do
  [ ! -f "$folder/$suite.rs" ] || program=${folder##*/}
done
if [ -z "${ROOST_BINARY:-}" ]; then
  scripts/dev-cargo.sh build --bin roost --test "$program"
  # Not ./roost, which may be the result of `make build`. The link survives another build of debug/roost.
  target=${CARGO_TARGET_DIR:-${ROOST_CACHE:-$HOME/.cache/roost}/target}
  export ROOST_BINARY=$target/it/roost
  mkdir -p "$target/it"
  ln -f "$target/debug/roost" "$ROOST_BINARY"
fi
# These tests are ignored by default, because they may have to build a release first.
[[ ! $suite =~ ^(upgrade|sites|floor)$ || $* == *-ignored* ]] || set -- --include-ignored "$@"
if [ "$program" != "$suite" ]; then
  # A test program runs what matches any of its filters, so the tests that are also in the module are named one by one.
  listed=$(scripts/dev-cargo.sh test --test "$program" -- --list "$@")
  mapfile -t tests < <(sed -n "s/^\($suite::.*\): test$/\1/p" <<<"$listed")
  set -- "$@" --exact "${tests[@]:-$suite}"
fi
ROOST_PYTHON=$(scripts/python-env.sh)
ROOST_NODE_PATH=$(scripts/node-env.sh)
export ROOST_PYTHON ROOST_NODE_PATH
exec python3 -B scripts/test_runner/scratch.py scripts/dev-cargo.sh test --test "$program" -- "$@"
