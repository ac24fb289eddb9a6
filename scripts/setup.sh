#!/usr/bin/env bash
# Prepares this machine for what the arguments name, through apt-get as root or with sudo:
#   build   compiling
#   nodes   a development cluster: its ports can be bound without being root
#   tests   the SDKs and the browser that the tests drive
#   servers the endpoints of routes that Debian has
#   faults  breaking networks and clocks
# Quiet and quick when nothing is to be done. With --dry-run in front it only says what it would do.
set -euo pipefail

# Debian keeps the tools of administrators where an ordinary user's PATH does not lead.
PATH=$PATH:/usr/sbin:/sbin

as_root() { # takes one line of shell
  if [ -n "$dry_run" ]; then
    echo "$1"
  elif [ "$(id -u)" -eq 0 ]; then
    sh -c "$1"
  elif command -v sudo >/dev/null; then
    sudo sh -c "$1"
  else
    echo "error: please run as root: $1" >&2
    exit 1
  fi
}

missing=()
need() { # package, command...: the package is missing when the command fails
  local package=$1
  shift
  "$@" >/dev/null 2>&1 || missing+=("$package")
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
  need openssl type -P openssl
}

install_missing() {
  if [ "${#missing[@]}" -eq 0 ]; then
    return
  fi
  if ! command -v apt-get >/dev/null; then
    echo "error: please install (Debian's names): ${missing[*]}" >&2
    exit 1
  fi
  echo "installing ${missing[*]}"
  as_root "apt-get update -q && DEBIAN_FRONTEND=noninteractive \
apt-get install -y -q --no-install-recommends ${missing[*]}"
  # The tests start an SSH server of their own; Debian's would open this machine to the network.
  if [[ " ${missing[*]} " == *" openssh-server "* ]] && [ -d /run/systemd/system ]; then
    as_root "systemctl disable --now ssh"
  fi
}

check_toolchain() {
  if ! command -v cargo >/dev/null; then
    echo "error: there is no cargo; install a Rust toolchain (1.95 or newer) with rustup, then open a new shell" >&2
    exit 1
  fi
  local minor
  minor=$(rustc --version | sed -n 's/^rustc 1\.\([0-9]*\).*/\1/p')
  if [ -z "$minor" ] || [ "$minor" -lt 95 ]; then
    echo "error: $(rustc --version) is too old; Rust 1.95 or newer is needed (rustup update stable)" >&2
    exit 1
  fi
}

open_ports() { # the SDKs dial port 443; root may bind it anyway
  local first=443 limit=/proc/sys/net/ipv4/ip_unprivileged_port_start
  if [ "$(id -u)" -ne 0 ] && [ "$(cat "$limit" 2>/dev/null || echo 0)" -gt "$first" ]; then
    echo "everyone on this machine is to be able to bind ports from $first on, until the next boot"
    as_root "echo $first >$limit"
  fi
}

dry_run=
for argument; do
  case $argument in
    --dry-run) dry_run=yes ;;
    build)
      check_toolchain
      need g++ command -v c++
      need make command -v make
      need libclang-dev has_libclang
      need python3 command -v python3
      need python3-venv python3 -c 'import ensurepip, venv'
      ;;
    nodes) open_ports ;;
    tests)
      need nodejs command -v node
      need npm command -v npm
      need chromium command -v chromium
      need openssl type -P openssl
      need fonts-dejavu-core test -d /usr/share/fonts/truetype/dejavu
      need procps type -P kill
      need xz-utils command -v xz
      need_ssh
      # With these packages Debian starts servers, which a developer's machine is spared.
      if [ -n "${CI:-}" ]; then
        need_servers
        need prometheus type -P promtool
      fi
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
done
install_missing
