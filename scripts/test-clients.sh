#!/usr/bin/env bash
# Runs the tests of clients that take too long to install for `make test`.
#
#   scripts/test-clients.sh [--binary FILE] [--address IP] [CLIENT…] [-- OPTION…]
#
# A client is a folder in tests/clients with a script `run`, which installs and tests it with the functions of
# tests/clients/lib.sh. All clients run by default. With --binary, the hub is not compiled. Options after `--` go to
# each `run`; only `kafka`, `story` and `renewal` have any.
set -euo pipefail

# The caller's variables could point the commands at a real hub.
for name in "${!ROOST_@}"; do
  [[ $name =~ ^ROOST_(CACHE|AZ|CSHARP_ASSEMBLIES)$ ]] || unset "$name"
done
export HUB_BINARY='' HUB_ADDRESS=127.0.251.1 HUB_PREBUILT=''
named=()
while [ $# -gt 0 ]; do
  case $1 in
    --binary) HUB_BINARY=$(realpath -e "${2:?--binary needs a file}"); HUB_PREBUILT=yes; shift ;;
    --address) HUB_ADDRESS=${2:?--address needs a loopback address}; shift ;;
    --) shift; break ;;
    *) named+=("$1") ;;
  esac
  shift
done
cd "$(dirname "$0")/.."

mapfile -t all < <(printf '%s\n' tests/clients/*/run | cut -d/ -f3)
for client in "${named[@]}"; do
  [ -x "tests/clients/$client/run" ] || { echo "error: there is no client $client; choose from: ${all[*]}" >&2; exit 2; }
done
if [ -z "$HUB_PREBUILT" ]; then
  scripts/setup.sh build nodes
  scripts/build.sh --dev
  HUB_BINARY=$PWD/roost
fi

status=0
summary=()
for client in "${named[@]:-${all[@]}}"; do
  echo "== $client"
  code=0
  "tests/clients/$client/run" "$@" || code=$?
  case $code in
    0) summary+=("passed   $client") ;;
    # A client that cannot be installed is an error only if it was asked for by name.
    77) summary+=("NOT RUN  $client"); [ ${#named[@]} -eq 0 ] || status=1 ;;
    *) summary+=("FAILED   $client"); status=1 ;;
  esac
done
printf '%s\n' '' "${summary[@]}"
exit $status
