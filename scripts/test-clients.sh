#!/usr/bin/env bash
# Runs the tests of clients that take too long to install for `make test`.
# scripts/test-clients.sh [rust] [az]     the Event Hubs client for Rust, the Azure CLI; both by default
set -euo pipefail
cd "$(dirname "$0")/.."

[ $# -gt 0 ] || set -- rust az
tests=()
for client; do
  case $client in
    rust)
      target=${ROOST_CACHE:-$HOME/.cache/roost}/rust-client
      CARGO_PROFILE_DEV_DEBUG=false cargo build --locked --ignore-rust-version \
        --manifest-path tests/clients/rust/Cargo.toml --target-dir "$target"
      export ROOST_RUST_CLIENT=$target/debug/roost-rust-client
      tests+=(amqp::rust_client)
      ;;
    az)
      : "${ROOST_AZ:?must name an az that has the extension azure-iot and its AMQP library}"
      tests+=(sdk::azure_cli)
      ;;
    *)
      echo "usage: scripts/test-clients.sh [rust] [az]" >&2
      exit 2
      ;;
  esac
done
scripts/setup.sh build nodes
exec scripts/it.sh it --include-ignored "${tests[@]}"
