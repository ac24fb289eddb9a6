#!/usr/bin/env bash
# Prepares this machine for what the arguments name, through apt-get as root or with sudo:
#   build   compiling
#   nodes   a development cluster: its ports can be bound without being root
#   tests   the SDKs and the browser that the tests drive
#   servers the endpoints of routes that Debian has; their services are neither started nor enabled
#   faults  breaking networks and clocks
# Prints every change before it asks for a password, and nothing if there is none. --dry-run stops after printing.
set -euo pipefail
cd "$(dirname "$0")/.."

# Debian keeps the tools of administrators where an ordinary user's PATH does not lead.
PATH=$PATH:/usr/sbin:/sbin

missing=()
need() { # package, command...: the package is missing when the command fails
  local package=$1
  shift
  "$@" >/dev/null 2>&1 || [[ " ${missing[*]} " == *" $package "* ]] || missing+=("$package")
}
has_libclang() { # bindgen loads it while RocksDB's bindings are generated
  local found
  # Not libclang-cpp.so, which other packages bring.
  found=$(find "${LIBCLANG_PATH:-/usr/lib}" /usr/lib /usr/local/lib -maxdepth 4 \
    \( -name 'libclang.so*' -o -name 'libclang-[0-9]*.so*' \) -print -quit 2>/dev/null) || true
  [ -n "$found" ]
}
has_libfaketime() { # gives a node of the chaos tests a wall clock of its own
  find /usr/lib -maxdepth 3 -name 'libfaketimeMT.so.1' -print -quit | grep -q .
}

need_ssh() {
  need openssh-client command -v ssh
  need openssh-server test -x /usr/sbin/sshd
  need rsync command -v rsync
}

need_servers() {
  need mosquitto type -P mosquitto
  need mosquitto-clients type -P mosquitto_pub
  need postgresql compgen -G '/usr/lib/postgresql/*/bin/initdb'
  need nats-server type -P nats-server
  need influxdb type -P influxd
  need nginx-light type -P nginx
  need libnginx-mod-stream test -e /usr/lib/nginx/modules/ngx_stream_module.so
  need pgbouncer type -P pgbouncer
  need prometheus type -P promtool
  need prometheus-alertmanager type -P prometheus-alertmanager
  need python3-aiosmtpd /usr/bin/python3 -c 'import aiosmtpd'
}

check_toolchain() {
  local minimum minor
  minimum=$(scripts/workspace-field.sh rust-version)
  if ! command -v cargo >/dev/null; then
    echo "error: there is no cargo; install a Rust toolchain ($minimum or newer) with rustup, then open a new shell" >&2
    exit 1
  fi
  minor=$(rustc --version | sed -n 's/^rustc 1\.\([0-9]*\).*/\1/p')
  if [ -z "$minor" ] || [ "$minor" -lt "${minimum#1.}" ]; then
    echo "error: $(rustc --version) is too old; Rust $minimum or newer is needed (rustup update stable)" >&2
    exit 1
  fi
}

port_limit=/proc/sys/net/ipv4/ip_unprivileged_port_start
may_bind_443() { # the SDKs connect to that port
  [ "$(id -u)" -eq 0 ] || [ "$(cat "$port_limit" 2>/dev/null || echo 0)" -le 443 ]
}

explain_exclusions() {
  for purpose in "${unprepared[@]}"; do
    case $purpose in
      build)
        echo "Nothing can be built without the compiler's packages."
        return
        ;;
      nodes) echo "Without port 443, 'make dev' and the tests that start a hub cannot run." ;;
      tests) echo "Without the clients, the tests of Kafka clients, the dashboard and SSH tunnels cannot run." ;;
      servers) echo "Without the servers, the tests of routes, proxies, mosquitto's clients and alerts cannot run." ;;
      faults) echo "Without the fault tools, the test programs nemesis and moves cannot run." ;;
    esac
  done
  echo "'make test-unprivileged' runs the lints, the unit tests, the simulation and the fuzzers, which need none of this."
  [[ " ${unprepared[*]} " == *" nodes "* ]] || echo "'python3 scripts/test_runner --skip NAME...' runs all but the named tests and programs."
}

dry_run= commands=() unprepared=()
for argument; do
  count=$((${#missing[@]} + ${#commands[@]}))
  case $argument in
    --dry-run) dry_run=yes ;;
    build)
      check_toolchain
      need g++ command -v c++
      need make command -v make
      need libclang-dev has_libclang
      need python3 command -v python3
      # pip compiles uamqp, which Azure's Python service SDK needs.
      need cmake command -v cmake
      need libssl-dev test -f /usr/include/openssl/ssl.h
      ;;
    nodes) may_bind_443 || commands+=("echo 443 >$port_limit") ;;
    tests)
      need chromium command -v chromium
      need curl type -P curl
      need kcat type -P kcat
      need openssl type -P openssl
      need fonts-dejavu-core test -d /usr/share/fonts/truetype/dejavu
      need procps type -P kill
      need xz-utils command -v xz
      need_ssh
      ;;
    servers)
      need_servers
      need_ssh
      ;;
    faults)
      need iproute2 command -v ip
      need nftables command -v nft
      need libfaketime has_libfaketime
      ;;
    *)
      echo "usage: scripts/setup.sh [--dry-run] build|nodes|tests|servers|faults..." >&2
      exit 2
      ;;
  esac
  [ $((${#missing[@]} + ${#commands[@]})) -eq "$count" ] || unprepared+=("$argument")
done
interrupted=/var/lib/misc/roost-added-packages
[ "${#unprepared[@]}" -gt 0 ] || [ -f "$interrupted" ] || exit 0

echo "This machine needs changes that require root:"
[ "${#commands[@]}" -eq 0 ] || echo "  allow all users to bind ports from 443 upward, until the next boot"
if [ -f "$interrupted" ]; then
  echo "  disable the services of an interrupted installation"
  commands+=(scripts/install-packages.sh)
fi
if [ "${#missing[@]}" -gt 0 ]; then
  echo "  install these packages, without starting or enabling their services: ${missing[*]}"
  commands+=("scripts/install-packages.sh ${missing[*]}")
  if ! command -v apt-get >/dev/null; then
    echo "error: there is no apt-get; install this system's equivalents of those Debian packages" >&2
    explain_exclusions >&2
    exit 1
  fi
fi
[ -z "$dry_run" ] || exit 0

sudo=
[ "$(id -u)" -eq 0 ] || sudo=sudo
for command in "${commands[@]}"; do
  if ! command -v "${sudo:-sh}" >/dev/null || ! $sudo sh -c "$command"; then
    echo "error: the changes could not be made; run as root in $PWD:" >&2
    printf '  %s\n' "${commands[@]}" >&2
    explain_exclusions >&2
    exit 1
  fi
done
