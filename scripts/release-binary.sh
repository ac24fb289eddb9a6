#!/usr/bin/env bash
# Prints the path of a release's binary, for the upgrade tests.
# scripts/release-binary.sh VERSION|COMMIT     tests/released/README.md lists both
#
# The binary is kept in the cache. It is unpacked from COMMIT/roost-MACHINE.xz in the folder ROOST_RELEASED if that file
# exists, and is otherwise built from the commit, by the commit's own scripts.
set -euo pipefail
cd "$(dirname "$0")/.."
commit=$(awk -F '[ |`]+' -v version="${1:-}" '$2 == version { print $3 }' tests/released/README.md)
commit=${commit:-${1:-}}
commit=${commit:0:7}

if [ ! -f "tests/released/$commit/data.tar.gz" ]; then
  echo "error: '$commit' is not a release; tests/released/README.md lists them" >&2
  exit 2
fi
folder=${ROOST_CACHE:-$HOME/.cache/roost}/released
binary=$folder/roost-$commit
archive=${ROOST_RELEASED:-../shared/released}/$commit/roost-$(uname -m).xz

build() {
  local source=$folder/source-$commit
  if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "error: this checkout lacks the commit $commit; use a full clone, or run 'git fetch --unshallow'"
    exit 1
  fi
  echo "building release $commit once; if this is interrupted, the next run continues"
  mkdir -p "$source"
  git archive "$commit" | tar -x -C "$source"
  # Tests inherit these variables from cargo and the runner.
  env -u RUSTC_WORKSPACE_WRAPPER -u RUSTC_BOOTSTRAP -u CARGO_INCREMENTAL "$source/scripts/build.sh" --dev
  cp --dereference "$source/roost" "$binary.part"
  rm -rf "$source"
}

mkdir -p "$folder"
exec 9>"$folder/lock"
flock 9
if [ ! -x "$binary" ]; then
  if [ -f "$archive" ]; then
    xz --decompress --stdout "$archive" >"$binary.part"
  else
    build >&2
  fi
  chmod +x "$binary.part"
  mv "$binary.part" "$binary"
fi
echo "$binary"
