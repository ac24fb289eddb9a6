#!/usr/bin/env bash
# Measures Roost side by side with other brokers on this machine and writes the table into
# benches/README.md, then prints the figures of uploads, jobs, tunnels and routes. Takes about 25 minutes; arguments go to the first
# measurement (--help lists them).
set -euo pipefail
cd "$(dirname "$0")/.."

export ROOST_CACHE=${ROOST_CACHE:-$HOME/.cache/roost}
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$ROOST_CACHE/target}
scripts/cargo.sh build --release --ignore-rust-version -p roost-node -p roost-benches
python3 benches/side_by_side --binaries "$CARGO_TARGET_DIR/release" "$@"
python3 -B benches/uploads.py "$CARGO_TARGET_DIR/release"
python3 -B benches/jobs.py "$CARGO_TARGET_DIR/release"
"$(scripts/python-env.sh)" -B benches/tunnels.py "$CARGO_TARGET_DIR/release"
exec "$(scripts/python-env.sh)" -B benches/routes.py "$CARGO_TARGET_DIR/release"
