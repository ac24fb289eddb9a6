#!/usr/bin/env bash
# Lints all Python, JavaScript and TypeScript (ruff, Biome), and type-checks what is no test (mypy, tsc).
# Only the files in scripts/tools/unchecked.txt are left out, and the dashboard's built files. Its types need packages
# of their own, so scripts/dashboard.sh checks them.
set -euo pipefail
cd "$(dirname "$0")/.."

python=$(scripts/python-env.sh)
modules=$(scripts/node-env.sh)
browser=$(scripts/node-env.sh api/http/ui)
tools=$(scripts/tools-env.sh)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

checked() { # takes a pattern of file name endings
  git ls-files --cached --others --exclude-standard | grep -E "\.($1)\$" | grep -vxFf scripts/tools/unchecked.txt |
    grep -v '^api/http/ui/dist/' |
    while read -r file; do [ ! -f "$file" ] || echo "$file"; done
}
without_tests() {
  grep -vE '(^|/)(tests/|test_[^/]*$)|\.test\.[^/]*$'
}
status=0

mapfile -t files < <(checked py)
"$tools/python/bin/ruff" check --no-cache --config scripts/tools/ruff.toml "${files[@]}" || status=1
# One run for each folder: scripts in different folders may have the same name.
for folder in $(checked py | without_tests | xargs dirname | sort -u); do
  mapfile -t files < <(checked py | without_tests | grep -E "^($folder/)?[^/]*\$")
  PYTHONPATH=$tools/python "$python" -m mypy --config-file scripts/tools/mypy.ini \
    --cache-dir "$tools/mypy/$folder" "${files[@]}" || status=1
done

mapfile -t files < <(checked '[cm]?[jt]sx?')
# Biome takes every .js file for an ES module; these are CommonJS, where "use strict" counts.
"$tools/node_modules/.bin/biome" lint --error-on-warnings --skip=suspicious/noRedundantUseStrict "${files[@]}" || status=1
sources=$(checked '[cm]?[jt]sx?' | without_tests | grep -vE '^api/http/ui/' | sed "s|.*|\"$PWD/&\"|" | paste -sd ,)
cat >"$work/tsconfig.json" <<CONFIG
{
  "compilerOptions": {
    "strict": true, "allowJs": true, "checkJs": true, "noEmit": true, "skipLibCheck": true,
    "target": "esnext", "module": "preserve", "moduleDetection": "force",
    "paths": { "ws": ["$modules/@types/ws"], "*": ["$modules/*", "$browser/*"] },
    "typeRoots": ["$modules/@types"], "types": ["node"]
  },
  "files": [$sources]
}
CONFIG
"$tools/node_modules/.bin/tsc" --project "$work" || status=1
exit $status
