#!/usr/bin/env bash
# Builds the packaged binary with scripts/build-dist.sh, measures it, and writes the results into benches/results/.
# --help lists the options and sections.
set -euo pipefail

export ROOST_CACHE=${ROOST_CACHE:-$HOME/.cache/roost}
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$ROOST_CACHE/target}
exec python3 -B "$(dirname "$0")/run_sections.py" "$@"
