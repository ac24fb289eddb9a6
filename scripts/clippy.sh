#!/usr/bin/env bash
# Runs clippy on all crates, and fails at the end if it has warned. Arguments go to cargo, in place of --all-targets.
set -euo pipefail

# This script is also the compiler's wrapper. As with scripts/rustc.sh, its path keeps the results of checkouts apart,
# which `cargo clippy` would share. Through that script, the first check of a crate is not incremental.
[[ ${1:-} != *rustc ]] || exec "${0%/*}/rustc.sh" clippy-driver "$@"

cd "$(dirname "$0")/.."
log=$(mktemp)
trap 'rm -f "$log"' EXIT
# With `-D warnings`, one warning would hide those of all crates above it.
RUSTC_WORKSPACE_WRAPPER=$PWD/scripts/clippy.sh scripts/dev-cargo.sh check --keep-going --color never \
  "${@:---all-targets}" 2>&1 | tee "$log"
scripts/check-warnings.sh "$log" >/dev/null
