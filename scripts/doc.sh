#!/usr/bin/env bash
# Builds the Rust docs of all libraries, private and hidden items included, with warnings as errors.
# Arguments go to cargo.
set -euo pipefail

# Cargo also runs this script as rustdoc. The option is unstable, and RUSTC_BOOTSTRAP must not reach cargo, or build
# scripts would rerun.
[[ ${RUSTDOC:-} != "$0" ]] || RUSTC_BOOTSTRAP=1 exec rustdoc "$@" -Zunstable-options --document-hidden-items

cd "$(dirname "$0")/.."

# With clippy's wrapper, cargo reuses the crates that scripts/clippy.sh has checked.
export RUSTC_WORKSPACE_WRAPPER=$PWD/scripts/clippy.sh
export RUSTDOC=$PWD/scripts/doc.sh
export RUSTDOCFLAGS="-D warnings"
exec scripts/dev-cargo.sh doc --lib --no-deps --document-private-items --keep-going "$@"
