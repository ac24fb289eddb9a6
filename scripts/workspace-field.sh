#!/usr/bin/env bash
# Prints a field of [workspace.package] in Cargo.toml, such as version or rust-version. It needs neither Cargo nor Python.
set -euo pipefail
cd "$(dirname "$0")/.."

sed -n "/^\[workspace\.package\]/,/^\[/s/^$1 = \"\(.*\)\"\$/\1/p" Cargo.toml | grep .
