#!/usr/bin/env bash
# Builds the optimized `roost` and `roost-load`, and copies them into the checkout.
# scripts/build.sh [--dev] [CARGO ARGUMENT...]     --dev builds only `roost`, in the development profile
set -euo pipefail
cd "$(dirname "$0")/.."

export ROOST_CACHE=${ROOST_CACHE:-$HOME/.cache/roost}
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$ROOST_CACHE/target}
if [ "${1:-}" = --dev ]; then
  shift
  echo "this is the development build; use 'make build' for measurements and 'make package' for servers"
  built=$CARGO_TARGET_DIR/debug
  programs=(roost)
  build=(scripts/dev-cargo.sh build)
else
  built=$CARGO_TARGET_DIR/release
  programs=(roost roost-load)
  # Incremental from the first build on, so that the binaries before and after an edit are compiled alike.
  export CARGO_INCREMENTAL=1
  # With --workspace, the binaries share their compiled dependencies with roost-chaos.
  build=(scripts/cargo.sh build --release --workspace)
fi
if [ ! -x "$built/roost" ]; then
  echo "the first build compiles RocksDB and all dependencies; if it is interrupted, the next one continues"
fi
"${build[@]}" "${programs[@]/#/--bin=}" "$@"
# Copies, because other checkouts write to the same paths of the cache.
for program in "${programs[@]}"; do
  if [ -L "$program" ] || ! cmp -s "$built/$program" "$program"; then
    install "$built/$program" "$program.new"
    mv -f "$program.new" "$program"
  fi
done
if [ "$SECONDS" -ge 60 ]; then
  printf 'built ./roost in %d min %02d s\n' $((SECONDS / 60)) $((SECONDS % 60))
fi
