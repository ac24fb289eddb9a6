#!/usr/bin/env bash
# Checks the workflows in .github with actionlint.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/find-tool.sh

find_tool actionlint workflows
# Without the optional linters, the result is the same on every machine.
exec "$tool" -no-color -shellcheck= -pyflakes= .github/workflows/*.yml
