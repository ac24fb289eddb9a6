#!/bin/sh
# Wraps rustc for `make unit` and `make it`, which compile the workspace's crates incrementally and without optimization.
#
# Cargo includes the wrapper's path in the names of those crates' artifacts. So this build and that of scripts/rustc.sh
# share their dependencies, and do not replace each other's results.
exec "$@" -Copt-level=0
