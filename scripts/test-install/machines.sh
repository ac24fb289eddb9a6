# shellcheck shell=bash
# shellcheck disable=SC2016,SC2154 # apt expands its own format; the caller sets $work
# Machines for test-install.sh: containers that boot Debian's systemd. Machine N has the address 10.0.0.N, on a bridge
# that has no route to the host or anywhere else. Their files are in $work/N.

suite=bookworm
base=${ROOST_CACHE:-$HOME/.cache/roost}/debian-$suite
image=$base # the files of a new machine
network=roost-install-$$
declare -A supervisor=() # machine → pid of its systemd-nspawn

install_tools() {
  local tool missing=()
  for tool in debootstrap:debootstrap systemd-nspawn:systemd-container ip:iproute2 jq:jq pgrep:procps; do
    command -v "${tool%:*}" >/dev/null || missing+=("${tool#*:}")
  done
  if [ "${#missing[@]}" -gt 0 ]; then
    apt-get update -q
    DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "${missing[@]}"
  fi
}

bootstrap_debian() {
  bootstrap "$base" systemd,systemd-sysv,dbus,curl
  image=$base
}

bootstrap() { # folder, packages
  [ ! -d "$1" ] || return 0
  local mirror
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
  [ -n "$mirror" ] || fail "apt knows no mirror of Debian; has \`apt-get update\` run?"
  rm -rf --one-file-system "$1.part"
  mkdir -p "$1.part"
  nice debootstrap --variant=minbase --include="$2" "$suite" "$1.part" "$mirror"
  rm -f "$1.part"/var/cache/apt/archives/*.deb
  mv "$1.part" "$1"
}

create_network() {
  ip netns add "$network"
  ip -n "$network" link add switch up type bridge
}

# Prints the control groups of a machine, below those of this script. Each systemd needs its own, and the host may
# have no systemd that would make them.
control_groups() { # machine
  local mount
  for mount in $(findmnt -n -o TARGET -t cgroup2); do
    echo "$mount$(sed -n 's/^0:://p' /proc/$$/cgroup)/$network-$1"
  done
  for mount in $(findmnt -n -o TARGET -t cgroup -O name=systemd); do
    echo "$mount$(sed -n 's/^[0-9]*:name=systemd://p' /proc/$$/cgroup)/$network-$1"
  done
}

create_machine() { # machine
  cp -a --reflink=auto "$image" "$work/$1"
  systemd-id128 new >"$work/$1/etc/machine-id"
  echo "machine-$1" >"$work/$1/etc/hostname"
  echo "127.0.0.1 localhost machine-$1" >"$work/$1/etc/hosts"
  : >"$work/$1/etc/resolv.conf"
  power_on "$1"
}

power_on() { # machine
  local name=$network-$1 group
  supervisor[$1]=
  ip netns add "$name"
  ip -n "$network" link add "port$1" up master switch type veth \
    peer name eth0 address "02:00:00:00:00:0$1" netns "$name"
  ip -n "$name" address add "10.0.0.$1/24" dev eth0
  ip -n "$name" link set eth0 up
  ip -n "$name" link set lo up
  (
    for group in $(control_groups "$1"); do
      mkdir "$group"
      echo "$BASHPID" >"$group/cgroup.procs"
    done
    exec systemd-nspawn --boot --directory "$work/$1" --machine "$name" --register=no --keep-unit \
      --network-namespace-path "/run/netns/$name" --capability=CAP_NET_ADMIN \
      --resolv-conf=off --link-journal=no --console=read-only
  ) >"$work/$1.console" 2>&1 &
  supervisor[$1]=$!
  eventually on "$1" 'systemctl is-active multi-user.target'
}

# Cuts the network first and then kills every process, so that the other machines get no notice.
power_off() { # machine
  local init group
  ip -n "$network" link delete "port$1"
  if init=$(pgrep -P "${supervisor[$1]}"); then
    kill -KILL "$init"
  fi
  wait "${supervisor[$1]}" || true
  unset "supervisor[$1]"
  ip netns delete "$network-$1"
  for group in $(control_groups "$1"); do
    find "$group" -depth -type d -delete
  done
}

save_journal() { # machine
  on "$1" 'journalctl --all' >>"$work/journals" 3>/dev/null
}

# The machine's journal is kept in $work/journals.
destroy_machine() { # machine
  save_journal "$1"
  power_off "$1"
  rm -rf --one-file-system "${work:?}/$1"
}

# Runs commands in a login shell of root, up to the first one that fails. The transcript is file descriptor 3.
on() { # machine, commands
  local init
  echo "machine-$1# $2" >&3
  init=$(pgrep -x -P "${supervisor[$1]}" systemd) || return
  nsenter --target "$init" --all env -i -C /root HOME=/root DEBIAN_FRONTEND=noninteractive \
    timeout 45m bash -l -e -o pipefail -c "$2" </dev/null 3>&-
}

print_logs() {
  local machine
  for machine in "${!supervisor[@]}"; do
    on "$machine" 'journalctl --quiet --no-pager --unit roost --unit roost-addresses --lines 30' || tail "$work/$machine.console"
  done
}

destroy_machines() {
  local machine
  for machine in "${!supervisor[@]}"; do
    destroy_machine "$machine"
  done
}

remove_machines() {
  local machine
  for machine in "${!supervisor[@]}"; do
    power_off "$machine"
  done
  [ ! -e "/run/netns/$network" ] || ip netns delete "$network"
}
