#!/usr/bin/env bash
# Wraps rustc for the workspace's crates, to compile test programs without optimization. A profile cannot tell a
# library from its unit tests, which take far longer to optimize than to run.
#
# Cargo includes the path of this file in its artifact names, so checkouts that share a cache share only dependencies.
for argument; do
  [ "$argument" != --test ] || exec "$@" -Copt-level=0
done
exec "$@"
