#!/usr/bin/env bash
# One fault after the other against a cluster of this build; what it came through stands in
# nemesis-report/. Arguments go to `roost-chaos nemesis`. As root and with all faults, `roost-chaos moves` follows.
set -euo pipefail
cd "$(dirname "$0")/.."

export ROOST_BINARY=$PWD/roost
# Some of the devices are those of the Python SDK.
ROOST_PYTHON=$(scripts/python-env.sh)
export ROOST_PYTHON
scripts/cargo.sh build --release --ignore-rust-version --workspace --bin roost-chaos
chaos=${CARGO_TARGET_DIR:-${ROOST_CACHE:-$HOME/.cache/roost}/target}/release/roost-chaos
"$chaos" nemesis "$@"
if [ "$(id -u)" -eq 0 ] && [[ " $* " != *" --faults "* ]]; then
  "$chaos" moves
fi
