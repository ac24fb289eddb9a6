#!/usr/bin/env bash
# Builds `roost` and `roost-load` for packages and measurements, and prints their folder.
#
# It builds twice: first with counters, whose profile of a training run then guides the optimizer. The profile is kept
# until the sources change. PROFILE=FILE uses that profile instead, which reproduces an earlier build; PROFILE=none
# builds once, with link-time optimization only.
set -euo pipefail
[[ ${PROFILE:-none} == none ]] || PROFILE=$(realpath -e "$PROFILE")
cd "$(dirname "$0")/.."

export ROOST_CACHE=${ROOST_CACHE:-$HOME/.cache/roost}
# With -Cprofile-generate the linker keeps unused functions, and so needs all of RocksDB.
export ROOST_COMPLETE_ROCKSDB=1
dist=${CARGO_TARGET_DIR:-$ROOST_CACHE/target}/dist-build
# With an explicit target, the flags do not apply to build scripts and macros.
target=$(rustc -vV | sed -n 's/^host: //p')

build() { # name, rustc's flags as TOML, Cargo's arguments…
  ROOST_BUILD_PROFILE=packaged CARGO_TARGET_DIR=$dist/$1 \
    scripts/cargo.sh build --profile dist --target "$target" --workspace \
    --features roost-engine/no-seeded-bugs --bin roost --bin roost-load \
    --config "target.\"cfg(all())\".rustflags=[$2]" "${@:3}" >&2
}

train() {
  local profdata built=$dist/instrumented/$target/dist
  profdata=$(scripts/tool.sh llvm-profdata) || { echo "PROFILE=none builds without it" >&2; exit 1; }
  # The binary's level applies at link time, after the counters are placed, and this one runs only once.
  build instrumented '"-Cprofile-generate"' --config profile.dist.package.roost-node.opt-level=0
  [ "$built/roost" -nt "$PROFILE" ] || return 0
  rm -rf "$dist/raw"
  scripts/train-profile.sh "$built" "$dist/raw" >&2
  "$profdata" merge --output "$PROFILE.new" "$dist"/raw/*.profraw
  mv "$PROFILE.new" "$PROFILE"
  rm -rf "$dist/raw"
}

if [ -z "${PROFILE:-}" ]; then
  PROFILE=$dist/trained.profdata
  train
fi
used=$dist/optimized/roost.profdata
if [ "$PROFILE" = none ]; then
  rm -f "$used"
  build optimized ""
else
  # All that was compiled for another profile is useless.
  if ! cmp -s "$PROFILE" "$used"; then
    rm -rf "$dist/optimized"
    install -D -m 0644 "$PROFILE" "$used"
  fi
  build optimized "\"-Cprofile-use=$used\""
  cp "$used" "$dist/optimized/$target/dist/"
fi
echo "$dist/optimized/$target/dist"
