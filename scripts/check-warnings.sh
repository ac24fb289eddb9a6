#!/usr/bin/env bash
# Fails if a log of cargo has warnings of the compiler or of clippy, and prints the log.
# Cargo repeats the warnings of crates that it does not compile again.
# scripts/check-warnings.sh LOG
set -euo pipefail

log=$(<"$1")
if grep -qE '^warning: .* generated [0-9]+ warning' <<<"$log"; then
  echo "$log"
  exit 1
fi
