#!/usr/bin/env bash
# Measures Roost side by side with other brokers on this machine and writes the table into
# benches/README.md, then prints the figures of uploads, jobs, a large fleet, rate limits, plain MQTT, provisioning,
# the dashboard, tunnels and routes. Arguments go to the first measurement (--help lists them); with --part, only it runs.
set -euo pipefail
cd "$(dirname "$0")/.."

export ROOST_CACHE=${ROOST_CACHE:-$HOME/.cache/roost}
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$ROOST_CACHE/target}
scripts/build.sh --bin roost-load
python3 benches/side_by_side --binaries "$CARGO_TARGET_DIR/release" "$@"
[[ " $*" != *" --part"* ]] || exit 0
python3 -B benches/uploads.py "$CARGO_TARGET_DIR/release"
python3 -B benches/jobs.py "$CARGO_TARGET_DIR/release"
for script in archive history limits plain provisioning; do
  python3 -B "benches/$script.py" "$CARGO_TARGET_DIR/release"
done
for fleet in "--devices 1000000" "--devices 30000 --over mqtt" "--scenario message-rush" "--scenario connect-rush"; do
  # A missed goal is printed, and does not keep the other measurements from running.
  # shellcheck disable=SC2086
  python3 -B benches/fleet.py "$CARGO_TARGET_DIR/release" $fleet || echo "the fleet with $fleet has failed" >&2
done
NODE_PATH=$(scripts/node-env.sh api/http/ui) node benches/dashboard.js "$CARGO_TARGET_DIR/release"
"$(scripts/python-env.sh)" -B benches/tunnels.py "$CARGO_TARGET_DIR/release"
exec "$(scripts/python-env.sh)" -B benches/routes.py "$CARGO_TARGET_DIR/release"
