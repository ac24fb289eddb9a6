#!/usr/bin/env bash
# Builds the `roost` binary and copies it into the checkout as ./roost. Arguments go to cargo.
set -euo pipefail
cd "$(dirname "$0")/.."

export ROOST_CACHE=${ROOST_CACHE:-$HOME/.cache/roost}
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$ROOST_CACHE/target}
if [ ! -x "$CARGO_TARGET_DIR/release/roost" ]; then
  echo "first build: RocksDB and about 550 crates, about 20 minutes on two cores; later ones compile what has changed"
fi
start=$SECONDS
# ntex asks for rustc 1.97 and compiles on 1.95. With --workspace dependencies get the features that the tests
# need, too, and are not compiled again for them.
scripts/cargo.sh build --release --ignore-rust-version --workspace --bin roost "$@"
# A copy, because `make it` writes an unoptimized binary to cargo's path.
if [ -L roost ] || ! cmp -s "$CARGO_TARGET_DIR/release/roost" roost; then
  rm -f roost
  install "$CARGO_TARGET_DIR/release/roost" roost
fi
took=$((SECONDS - start))
if [ "$took" -ge 60 ]; then
  printf 'built ./roost in %d min %02d s\n' $((took / 60)) $((took % 60))
fi
