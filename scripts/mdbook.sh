#!/usr/bin/env bash
# Prints the path of mdBook, or fails. It is taken from the PATH, or installed in the cache from conda-forge, because
# Debian 12 has none.
set -euo pipefail

version=0.5.2
installed=${ROOST_CACHE:-$HOME/.cache/roost}/mdbook-$version
for tool in "$(command -v mdbook || true)" "$installed/bin/mdbook"; do
  [ ! -x "$tool" ] || exec echo "$tool"
done
if ! command -v micromamba >/dev/null; then
  echo "error: mdbook is missing; run 'cargo install --locked mdbook@$version', or install micromamba" >&2
  exit 1
fi
echo "installing mdBook in $installed" >&2
micromamba create --yes --quiet --prefix "$installed" --channel conda-forge "mdbook=$version" >&2
echo "$installed/bin/mdbook"
