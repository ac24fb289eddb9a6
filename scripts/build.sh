#!/usr/bin/env bash
# Builds the `roost` binary and copies it into the checkout as ./roost.
# scripts/build.sh [--dev] [CARGO ARGUMENT...]     --dev selects the development profile instead of the optimized one
set -euo pipefail
cd "$(dirname "$0")/.."

export ROOST_CACHE=${ROOST_CACHE:-$HOME/.cache/roost}
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$ROOST_CACHE/target}
if [ "${1:-}" = --dev ]; then
  shift
  echo "this is the development build; use 'make package' for servers and measurements"
  built=$CARGO_TARGET_DIR/debug/roost
  build=(scripts/dev-cargo.sh build)
else
  built=$CARGO_TARGET_DIR/release/roost
  # With --workspace, the binary shares its compiled dependencies with roost-chaos and roost-load.
  build=(scripts/cargo.sh build --release --ignore-rust-version --workspace)
fi
if [ ! -x "$built" ]; then
  echo "the first build compiles RocksDB and all dependencies; if it is interrupted, the next one continues"
fi
"${build[@]}" --bin roost "$@"
# A copy, because other checkouts write to the same path of the cache.
if [ -L roost ] || ! cmp -s "$built" roost; then
  install "$built" roost.new
  mv -f roost.new roost
fi
if [ "$SECONDS" -ge 60 ]; then
  printf 'built ./roost in %d min %02d s\n' $((SECONDS / 60)) $((SECONDS % 60))
fi
