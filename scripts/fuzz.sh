#!/usr/bin/env bash
# Fuzzes the AMQP decoders and engine and the decoding of Kafka requests, guided by coverage.
# An input that breaks one is saved in the cache.
# scripts/fuzz.sh            a fixed number of runs from a fixed seed and the committed inputs
# scripts/fuzz.sh SECONDS    a random search of that length for each target, on a corpus that grows in the cache
#
# The instruments are those of the compiler itself, so that any stable toolchain will do.
set -euo pipefail
cd "$(dirname "$0")/.."

seconds=${1:-}
cache=${ROOST_CACHE:-$HOME/.cache/roost}/fuzz
host=$(rustc -vV | sed -n 's/^host: //p')

sancov=(-Cpasses=sancov-module)
for argument in -sanitizer-coverage-level=4 -sanitizer-coverage-inline-8bit-counters \
  -sanitizer-coverage-pc-table -sanitizer-coverage-trace-compares; do
  sancov+=("-Cllvm-args=$argument")
done
export RUSTFLAGS="--cfg fuzzing ${sancov[*]} -Clink-dead-code"
# The flags are for the target alone only when one is named; build scripts are not instrumented.
for folder in api/amqp/fuzz api/kafka/fuzz; do
  CARGO_TARGET_DIR=$cache/target cargo build --quiet --locked --release --target "$host" \
    --manifest-path "$folder/Cargo.toml"
done

for seeds in api/*/fuzz/seeds/*; do
  target=${seeds##*/}
  if [ -n "$seconds" ]; then
    corpus=$cache/corpus/$target
    limits=(-max_total_time="$seconds" -timeout=5)
  else
    corpus=$cache/seeded/$target
    # Compared values include addresses, which differ from run to run.
    limits=(-seed=1 -runs=100000 -reload=0 -use_cmp=0 -timeout=120)
    rm -rf "$corpus"
  fi
  mkdir -p "$corpus" "$cache/found"
  log=$cache/$target.log
  if ! "$cache/target/$host/release/$target" "$corpus" "$seeds" \
    "${limits[@]}" -max_len=4096 -rss_limit_mb=1024 -print_final_stats=1 \
    -artifact_prefix="$cache/found/$target-" >"$log" 2>&1; then
    tail -n 40 "$log" >&2
    echo "error: $target breaks; $cache/found has the bytes" >&2
    exit 1
  fi
  runs=$(sed -n 's/^stat::number_of_executed_units: *//p' "$log")
  echo "$target: $runs inputs, $(find "$corpus" -type f | wc -l) of them worth keeping"
done
