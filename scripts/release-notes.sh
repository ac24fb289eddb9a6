#!/usr/bin/env bash
# Prints the changelog's section for a tag: scripts/release-notes.sh v1.2.3
# Fails unless the tag, Cargo.toml and the changelog's first section have the same version.
set -euo pipefail
cd "$(dirname "$0")/.."

tag=${1:?usage: scripts/release-notes.sh TAG}
version=$(scripts/workspace-field.sh version)
newest=$(awk '/^## / { print $2; exit }' CHANGELOG.md)
if [ "$tag" != "v$version" ] || [ "$newest" != "$version" ]; then
  echo "error: the tag is $tag, Cargo.toml has $version, and CHANGELOG.md begins with $newest; they must agree" >&2
  exit 1
fi
awk '/^## / { section++; next } section == 1' CHANGELOG.md
