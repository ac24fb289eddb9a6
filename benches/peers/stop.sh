#!/usr/bin/env bash
# Kills the servers in FOLDER/pids and deletes FOLDER. An orderly shutdown would take seconds, for data that is discarded.
#
#   stop.sh FOLDER
set -euo pipefail

[ -f "$1/pids" ] || exit 0
mapfile -t pids <"$1/pids"
kill -KILL "${pids[@]}" 2>/dev/null || true
for pid in "${pids[@]}"; do
  # A zombie holds no ports or files, and init may be slow to reap it.
  while grep -qsE '^State:\s+[RSD]' /proc/"$pid"/task/*/status; do sleep 0.02; done
done
rm -rf "$1"
