#!/usr/bin/env bash
# Runs the unit tests of one crate, or of all if CRATE is empty.
# scripts/unit.sh CRATE [FILTER...]     CRATE is a folder or a package: storage/partition, partition or roost-partition
set -euo pipefail
cd "$(dirname "$0")/.."

crate=${1%/}
shift
run=(python3 -B scripts/test_runner/scratch.py)
[ -n "$crate" ] || exec "${run[@]}" scripts/dev-cargo.sh test --lib --bins --no-fail-fast -- "$@"

known=()
for manifest in */Cargo.toml */*/Cargo.toml; do
  folder=${manifest%/*}
  [ -d "$folder/src" ] || continue
  package=$(sed -n '0,/^name = /s/^name = "\(.*\)"/\1/p' "$manifest")
  known+=("${package#roost-}")
  [[ $crate == "$folder" || roost-${crate#roost-} == "$package" ]] || continue
  target=--lib
  [ -f "$folder/src/lib.rs" ] || target=--bins
  # The other packages depend on all crates, so the dependencies get the same features as in a build of the workspace,
  # and are not compiled again. They have no library, so --lib compiles nothing for them.
  exec "${run[@]}" scripts/cargo.sh test --no-default-features "$target" --package "$package" \
    --package=roost-{node,benches,tests} -- "$@"
done
echo "error: there is no crate $crate with unit tests; choose from: ${known[*]}" >&2
exit 2
