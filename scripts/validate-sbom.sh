#!/usr/bin/env bash
# Validates a file against the strict schema of CycloneDX 1.6, with CycloneDX's own library, which it installs in the
# cache once.
set -euo pipefail

version=11.12.0
environment=${ROOST_CACHE:-$HOME/.cache/roost}/python/cyclonedx-$version
if [ ! -f "$environment/ready" ]; then
  echo "installing the CycloneDX library in $environment" >&2
  python3 -m venv --clear "$environment"
  # Not the library's extra json-validation, whose parser of URLs makes the validation many times slower.
  "$environment/bin/pip" install --quiet --disable-pip-version-check "cyclonedx-python-lib==$version" jsonschema==4.26.0 >&2
  touch "$environment/ready"
fi
"$environment/bin/python" - "$1" <<'PYTHON'
import sys
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator

with open(sys.argv[1], encoding="utf-8") as file:
    error = JsonStrictValidator(SchemaVersion.V1_6).validate_str(file.read())
if error:
    sys.exit(f"error: {sys.argv[1]} is not valid CycloneDX: {error.data.json_path}: {error.data.message[:300]}")
PYTHON
