#!/usr/bin/env bash
# Builds the dashboard into api/http/ui/dist, whose files are committed, and checks its types and its size.
# With --check it changes nothing, and fails if the committed files are not those that the sources give.
set -euo pipefail
cd "$(dirname "$0")/.."

case ${1:-} in
  '' | --check) ;;
  *)
    echo "usage: scripts/dashboard.sh [--check]" >&2
    exit 2
    ;;
esac

ui=api/http/ui
modules=$(scripts/node-env.sh $ui)
types=$(scripts/node-env.sh)/@types
tsc=$(scripts/tools-env.sh)/node_modules/.bin/tsc
openapi=$PWD/docs/openapi.json
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cp -r $ui/src $ui/*.json $ui/*.mjs "$work"
ln -s "$modules" "$work/node_modules"
(
  cd "$work"
  node build.mjs "$openapi"
  "$tsc" --project .
  "$tsc" --ignoreConfig --strict --allowJs --checkJs --noEmit --skipLibCheck --target es2022 --module preserve \
    --typeRoots "$types" --types node ./*.mjs
)

if [ -z "${1:-}" ]; then
  # Unchanged files keep their time, so that Cargo does not compile the HTTP crate again.
  for file in "$work"/dist/*; do
    cmp -s "$file" "$ui/dist/${file##*/}" || cp "$file" $ui/dist/
  done
elif ! diff -rq "$work/dist" $ui/dist; then
  echo "error: $ui/dist does not match its sources; run scripts/dashboard.sh and commit the result" >&2
  exit 1
fi
