#!/usr/bin/env bash
# Injects one fault after another into a cluster of this build, and writes nemesis-report/. Arguments go to
# `roost-chaos nemesis`. Unless they select faults, the other timed scenarios follow, then the seeds and rounds that
# `make test` leaves out, and the upgrade tests.
set -euo pipefail
cd "$(dirname "$0")/.."

export ROOST_BINARY=$PWD/roost
# Some of the devices are those of the Python SDK.
ROOST_PYTHON=$(scripts/python-env.sh)
export ROOST_PYTHON
scripts/cargo.sh build --release --workspace --bin roost-chaos
chaos=${CARGO_TARGET_DIR:-${ROOST_CACHE:-$HOME/.cache/roost}/target}/release/roost-chaos
"$chaos" nemesis "$@"
[[ " $* " != *" --faults "* ]] || exit 0
"$chaos" kill
"$chaos" membership
"$chaos" standby
REMOVED_FILES=all scripts/it.sh recovery removed_files
FLIPPED_BITS=0..75 scripts/it.sh recovery flipped_bits
scripts/cargo.sh test --release --workspace --lib -- --ignored stories::restores
# The development build has the debug assertions that check the core's invariants.
ALL_SEEDS=1 scripts/dev-cargo.sh test --lib -- stories::
scripts/dev-cargo.sh test --test simulation -- --ignored
scripts/cargo.sh test --release --workspace --test chaos -- --ignored mixed::
if [ "$(id -u)" -eq 0 ]; then
  "$chaos" moves
else
  echo "NOT RUN  moves: needs root"
fi
scripts/cargo.sh test --release --workspace --test chaos -- --ignored --test-threads=1 upgrade:: sites:: floor::
