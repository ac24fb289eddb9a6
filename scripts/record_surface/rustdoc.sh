#!/usr/bin/env bash
# Stands in for rustdoc under `cargo test --doc`, and writes the crate's JSON to $SURFACE_JSON instead of testing it.
# Unlike `cargo doc`, that command reuses the test build. RUSTC_BOOTSTRAP must not reach cargo, or build
# scripts would rerun.
set -euo pipefail

arguments=()
while (($#)); do
  case $1 in
    --test) ;;
    --test-run-directory | --test-args) shift ;;
    node/* | tests/*) exit ;; # Internal crates.
    *) arguments+=("$1") ;;
  esac
  shift
done
RUSTC_BOOTSTRAP=1 exec rustdoc "${arguments[@]}" --cap-lints allow \
  -Zunstable-options --output-format json -o "$SURFACE_JSON"
