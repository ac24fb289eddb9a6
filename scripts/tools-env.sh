#!/usr/bin/env bash
# Installs, once per set of versions, the tools of scripts/tools/ in the cache, and prints their folder. It has
# python/ (for the PYTHONPATH of the interpreter with the SDKs) and node_modules/.
set -euo pipefail
cd "$(dirname "$0")/.."

cache=${ROOST_CACHE:-$HOME/.cache/roost}
python=$(scripts/python-env.sh)
key=$({ "$python" --version && cat scripts/tools/{requirements.txt,package.json}; } | sha256sum | cut -c1-12)
tools=$cache/tools/$key
if [ ! -f "$tools/ready" ]; then
  echo "installing linters, type checkers and pytest in $tools" >&2
  rm -rf "$tools"
  mkdir -p "$tools"
  "$python" -m pip install --quiet --disable-pip-version-check --target "$tools/python" \
    -r scripts/tools/requirements.txt >&2
  cp scripts/tools/package.json "$tools/"
  (cd "$tools" && npm install --no-audit --no-fund --ignore-scripts --loglevel=error >&2)
  touch "$tools/ready"
fi
echo "$tools"
