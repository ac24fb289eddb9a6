#!/usr/bin/env bash
# Wraps rustdoc for `cargo test --doc`, which would also search the crates that have `doctest = false`.
# tests/house checks that those have no example.
grep -sqx 'doctest = false' "${CARGO_MANIFEST_DIR:-}/Cargo.toml" || exec rustdoc "$@"
