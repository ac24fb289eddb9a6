#!/usr/bin/env bash
# Wraps rustc for `make dev`, `make unit` and `make it`, which compile the workspace's crates without optimization.
#
# Cargo includes the wrapper's path in the names of those crates' artifacts. So this build and that of scripts/rustc.sh
# share their dependencies, and do not replace each other's results.

# Test programs are edited most often, so they are always incremental, and are not linted here.
[[ " $* " == *" --test "* ]] || set -- "${0%/*}/rustc.sh" "$@"
exec "$@" -C opt-level=0
