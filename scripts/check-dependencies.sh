#!/usr/bin/env bash
# Checks the crates of Cargo.lock against deny.toml.
# scripts/check-dependencies.sh               licences, sources and bans; advisories too if the cache has a recent database
# scripts/check-dependencies.sh advisories    fetches the RustSec database and checks against it, or fails
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/find-tool.sh

export ROOST_CACHE=${ROOST_CACHE:-$HOME/.cache/roost}
fetched=$ROOST_CACHE/advisories/fetched
max_age_days=30

case ${1:-} in
  '')
    find_tool cargo-deny dependencies
    checks=(licenses sources bans)
    if [ -n "$(find "$fetched" -mtime "-$max_age_days" 2>/dev/null)" ]; then
      checks+=(advisories)
    else
      echo "NOT RUN  advisories: the cache has no database of the last $max_age_days days; 'make advisories' fetches it"
    fi
    ;;
  advisories)
    tool=$(scripts/tool.sh cargo-deny)
    checks=(advisories)
    if ! timeout 300 "$tool" fetch db; then
      echo "error: the RustSec database could not be fetched, so no advisory was checked" >&2
      exit 1
    fi
    touch "$fetched"
    ;;
  *)
    echo "usage: scripts/check-dependencies.sh [advisories]" >&2
    exit 2
    ;;
esac
cargo fetch --quiet --locked
exec "$tool" --locked check --disable-fetch "${checks[@]}"
