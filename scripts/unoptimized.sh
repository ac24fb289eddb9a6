#!/usr/bin/env bash
# A cargo command (build or test) with the workspace's own crates compiled incrementally and without optimization.
# Dependencies are those of every other build.
set -euo pipefail
cd "$(dirname "$0")/.."

command=$1
shift
flags=(--release --ignore-rust-version --workspace)
for member in $(cargo tree --workspace --depth 0 --prefix none | cut -d ' ' -f 1); do
  for setting in opt-level=0 codegen-units=256 incremental=true debug=false; do
    flags+=(--config "profile.release.package.$member.$setting")
  done
done
exec scripts/cargo.sh "$command" "${flags[@]}" "$@"
