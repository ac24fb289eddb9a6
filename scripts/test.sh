#!/usr/bin/env bash
# Everything: format, lints, unit tests, and the integration tests with real processes and real SDKs.
set -euo pipefail
cd "$(dirname "$0")/.."

times=
current=
end_step() {
  if [ -n "$current" ]; then
    local took=$((SECONDS - began))
    times+=$(printf '%3d min %02d s  %s' $((took / 60)) $((took % 60)) "$current")$'\n'
  fi
}
step() {
  end_step
  current=$1 began=$SECONDS
  printf '\n== %s\n' "$current"
}
print_times() {
  end_step
  printf '\n== time of each step\n%s%3d min %02d s  in all\n' "$times" $((SECONDS / 60)) $((SECONDS % 60))
}
trap print_times EXIT

step "format"
scripts/cargo.sh fmt --all -- --check
step "lints"
scripts/cargo.sh clippy --release --ignore-rust-version --workspace --all-targets -- -D warnings
step "unit tests"
# Optimizing every crate a second time takes far longer than these tests run.
scripts/unoptimized.sh test --lib --bins --no-fail-fast
step "binary"
# Tests turn on further features of dependencies: built without them, the upper crates would be compiled twice.
scripts/build.sh --test '*'
step "Python SDKs"
ROOST_PYTHON=$(scripts/python-env.sh)
export ROOST_PYTHON
step "npm SDKs"
ROOST_NODE_PATH=$(scripts/node-env.sh)
export ROOST_NODE_PATH
export ROOST_BINARY=$PWD/roost
step "lints and types of Python and JavaScript"
scripts/lint-scripts.sh
step "types, size and built files of the dashboard"
scripts/dashboard.sh --check
step "hostile bytes"
scripts/fuzz.sh 4
step "examples in the documentation"
scripts/cargo.sh test --release --ignore-rust-version --workspace --doc
step "integration tests"
scripts/cargo.sh test --release --ignore-rust-version --workspace --no-fail-fast --test '*'
# Elsewhere the step above has reported these tests as ignored.
if [ -d "${ROOST_RELEASED:-../shared/released}" ] && [ "$(uname -m)" = x86_64 ]; then
  step "upgrades from the released binaries"
  [ -z "${ROOST_RELEASED:-}" ] || ROOST_RELEASED=$(realpath "$ROOST_RELEASED")
  scripts/cargo.sh test --release --ignore-rust-version --workspace --test upgrade -- --ignored
fi
