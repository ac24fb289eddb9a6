#!/usr/bin/env bash
# Follows the pages of docs/operations (install, TLS, nodes, upgrades, floating IPs, backup, disaster recovery) on fresh
# Debian machines, from installing the package to purging it.
# The commands are those of the documentation: change both together.
#
#   [PARTS="PART…"] scripts/test-install.sh BINARY [OLD_BINARY]      as root, on Debian
#
# Each part has its own machines, and all run by default:
#
#   manual      the commands of the pages, by hand
#   lint        ansible-lint on the packaged playbooks
#   playbooks   install.yml, add-node.yml and replace-node.yml, and the input that they refuse
#   upgrade     upgrade.yml on a cluster that was installed by hand, which install.yml then takes over
#   recovery    install.yml after an interruption, after certificates have expired, and around a restore and a rescue
#   sites       two small sites: install.yml, upgrade.yml, rehearse.yml, and the way back from a forced failover
#
# The cluster is formed with OLD_BINARY, the previous release, and upgraded to BINARY. Without one, both packages hold
# BINARY.
# The first run fetches Debian into the cache.
# shellcheck disable=SC2016 # the machine's shell expands the quoted commands
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin
scripts=$(dirname "$(realpath "$0")")
. "$scripts/test-install/assertions.sh"
. "$scripts/test-install/machines.sh"
. "$scripts/test-install/ansible.sh"
. "$scripts/test-install/playbooks.sh"
. "$scripts/test-install/playbook-upgrade.sh"
. "$scripts/test-install/playbook-recovery.sh"
. "$scripts/test-install/playbook-sites.sh"

operator=9 # the machine that has pki/, the backups and the simulated devices
acknowledged=0

# === assertions ===

await_ready() { # machine...
  local machine
  for machine; do
    eventually on "$machine" 'curl -sS --fail-with-body http://127.0.0.1:9600/readyz'
  done
}

assert_no_crash() { # machine...
  local machine
  for machine; do
    on "$machine" 'journalctl --unit roost --unit roost-addresses >journal
      ! grep -E "Failed with result|panicked|not permitted|Permission denied|Read-only file" journal'
  done
}

# Messages that were sent twice count once.
has_all_events() {
  local found
  operate 'timeout 1m roost monitor-events --since 1d --json || true' >"$work/events"
  found=$(jq -cR 'fromjson? | .bodyText | fromjson? | select(.number) | [.device, .number]' "$work/events" |
    sort -u | wc -l)
  echo "$found of $acknowledged acknowledged messages are there"
  [ "$found" -eq "$acknowledged" ]
}

assert_nothing_lost() {
  eventually has_all_events
  operate 'roost device connection-string lamp-1 | cmp - lamp-1.txt'
  prints greenhouse operate 'roost twin show lamp-1'
}

# === the operator's routines ===

operate() { # commands
  on "$operator" "$1"
}

point_dns_at() { # machine...
  printf '10.0.0.%s hub.example.com\n' "$@" >"$work/$operator/etc/hosts"
}

copy_package() { # machine, old or new
  rm -f "$work/$1"/root/roost_*.deb
  cp "$work/$2"/roost_*.deb "$work/$1/root/"
}

# "The first start", without the start. A node's id is the number of its machine.
prepare_node() { # machine, old or new
  create_machine "$1"
  cp "$work/$operator"/root/pki/{ca.pem,{"node-$1",server}{,-key}.pem,policies.toml} "$work/$1/root/"
  copy_package "$1" "$2"
  on "$1" 'apt install ./roost_*.deb'
  on "$1" "install -m 644 ca.pem node-$1.pem server.pem /etc/roost/
    install -m 600 -o roost node-$1-key.pem server-key.pem policies.toml /etc/roost/
    roost config example > /etc/roost/node.toml
    sed -i 's/^node_id = 1/node_id = $1/; s/\"node-1/\"node-$1/' /etc/roost/node.toml"
  if [ "$1" -gt 3 ]; then # "Adding a node"
    on "$1" "sed -i 's/^# advertise = .*/advertise = \"10.0.0.$1:7600\"/; /^policies_file/d' /etc/roost/node.toml"
  fi
  on "$1" 'roost config print --config /etc/roost/node.toml >/dev/null'
}

node_pid() { # machine
  on "$1" 'systemctl show --property MainPID --value roost' 3>/dev/null
}

replace_package() { # machine, old or new
  local before
  before=$(node_pid "$1")
  copy_package "$1" "$2"
  prints 'systemctl restart roost' on "$1" 'apt install --yes --allow-downgrades ./roost_*.deb'
  [ "$(node_pid "$1")" = "$before" ] || fail "the package has restarted node $1"
}

restart_node() { # machine
  operate "roost cluster status --may-stop $1 --wait"
  on "$1" 'systemctl restart roost'
  operate 'roost cluster status --wait --json' | jq -e 'all(.nodes[]; .reachable)' ||
    fail "\`roost cluster status --wait\` did not wait for node $1"
  on "$1" "test /proc/$(node_pid "$1")/exe -ef \$(command -v roost)"
}

# The summary of `roost simulate` is in load.json.
count_acknowledged() {
  local summary=$work/$operator/root/load.json
  jq -ce 'select(.acknowledged > 0 and .acknowledged == .sent)' "$summary" || fail "$(cat "$summary")"
  acknowledged=$((acknowledged + $(jq .acknowledged "$summary")))
}

send_events() { # prefix of the devices
  operate "roost simulate --prefix $1- --rate 5 --duration 3s --json >load.json"
  count_acknowledged
}

start_load() {
  operate 'echo $$ >load.pid; exec roost simulate --rate 2 --duration forever --json >load.json' &
  load=$!
  eventually operate 'timeout 5 roost monitor-events --device sim-0001 --count 1'
}

stop_load() {
  operate 'kill -INT $(cat load.pid)'
  wait "$load"
  count_acknowledged
  assert_nothing_lost
}

create_lamp() {
  operate "roost device create lamp-1 >/dev/null
    roost device connection-string lamp-1 >lamp-1.txt
    roost twin update lamp-1 --desired '{\"room\":\"greenhouse\"}'"
}

# === steps ===

build_packages() {
  DPKG_DEB_COMPRESSOR_LEVEL=0 "$scripts/package.sh" "$binary" "$work/new"
  dpkg-deb --raw-extract "$work"/new/roost_*.deb "$work/unpacked"
  install "$old_binary" "$work/unpacked/usr/bin/roost"
  sed -i "s/^Version: .*/Version: $("$old_binary" --version | cut -d ' ' -f 2)~old/" "$work/unpacked/DEBIAN/control"
  mkdir "$work/old"
  dpkg-deb -Znone --build "$work/unpacked" "$work/old"
  rm -r "$work/unpacked"
}

make_certificates() {
  create_machine "$operator"
  copy_package "$operator" new
  point_dns_at 1 2 3
  operate 'apt install ./roost_*.deb
    roost pki init --pki ./pki --hub hub.example.com >pki.txt
    for id in 1 2 3; do roost pki issue node --pki ./pki --id $id; done
    roost pki issue server --pki ./pki --dns hub.example.com --ip 10.0.0.1 --ip 10.0.0.2 --ip 10.0.0.3'
  owner=$(grep -o -m 1 "HostName=.*=iothubowner;[^' ]*" "$work/$operator/root/pki.txt")
  echo "export ROOST_CONNECTION_STRING='$owner' ROOST_CA=./pki/ca.pem" >"$work/$operator/root/.profile"
}

start_three_nodes() {
  for machine in 1 2 3; do
    prepare_node "$machine" old
    on "$machine" 'systemctl enable --now roost'
  done
  await_ready 1 2 3
  operate 'roost cluster status --wait'
  create_lamp
}

upgrade_under_load() {
  start_load
  for machine in 1 2 3; do
    replace_package "$machine" new
  done
  restart_node 1
  await_ready 1
  cmp -s "$binary" "$old_binary" || refuses 'release' operate 'roost cluster upgrade --via 10.0.0.1'
  replace_package 1 old
  restart_node 1
  replace_package 1 new
  for machine in 3 1 2; do
    restart_node "$machine"
    on "$machine" "test /proc/$(node_pid "$machine")/exe -ef /usr/bin/roost"
  done
  prints 'the upgrade is finished' operate 'roost cluster upgrade'
  stop_load
  operate 'roost cluster verify'
}

# In a container, systemd silently skips the protections that it cannot set up.
check_hardening() {
  local process of_container
  of_container=$(on 1 'grep ^Seccomp_filters /proc/1/status | cut -f 2')
  process=/proc/$(node_pid 1)
  on 1 "test \$(stat -c %U $process) = roost
    grep -P '^CapBnd:\t0*400$' $process/status
    grep -P '^NoNewPrivs:\t1' $process/status
    grep -E '^\S+ / \S+ ro,' $process/mounts
    test \$(grep ^Seccomp_filters $process/status | cut -f 2) -gt $of_container
    systemd-analyze verify --man=no roost.service"
  assert_no_crash 1 2 3
}

give_the_hub_an_address() {
  for machine in 1 2 3; do
    on "$machine" "sed -i '/^\[addresses\]/d' /etc/roost/node.toml
      printf '%s\n' '[addresses]' 'networks = [\"10.0.0.48/28\"]' >>/etc/roost/node.toml
      systemctl enable --now roost-addresses
      systemd-analyze verify --man=no roost-addresses.service"
    restart_node "$machine"
  done
  prints 'holds it' operate 'roost hub address add hub.example.com 10.0.0.61'
  point_dns_at 61
  send_events address
}

cut_power_of_the_holder() {
  local holder
  holder=$(operate 'roost hub address list --json' | jq '.[0].node')
  power_off "$holder"
  eventually prints held operate 'timeout 5 roost hub address list'
  send_events failover
  power_on "$holder"
  await_ready "$holder"
  operate 'roost cluster status --wait'
  point_dns_at 1 2 3
}

take_backup() {
  # 2 MB that cannot be compressed: twice the disk of restore_onto_full_disk.
  operate 'for _ in {1..10}; do
      head -c 200000 /dev/urandom | curl -sS --fail-with-body --cacert "$ROOST_CA" -H "Authorization: $(roost sas)" \
        --data-binary @- https://hub.example.com/devices/lamp-1/messages/events
    done'
  operate 'recipient=$(roost backup key backup.key | grep -o -m 1 "age1[a-z0-9]*")
    roost backup /var/backups/roost/ --encrypt-to "$recipient"
    roost backup verify /var/backups/roost/*.backup --key backup.key'
  in_backup=$acknowledged
}

lose_two_machines_and_rescue() {
  send_events late
  operate 'roost cluster verify' # node 3 has everything, so the rescue must lose nothing
  destroy_machine 1
  destroy_machine 2
  eventually on 3 'curl -sS http://127.0.0.1:9600/readyz | grep false'
  on 3 'systemctl stop roost
    runuser -u roost -- roost rescue --config /etc/roost/node.toml
    echo hub.example.com | runuser -u roost -- roost rescue --config /etc/roost/node.toml --lost 1,2
    systemctl start roost'
  await_ready 3
  operate 'roost backup rescued.backup' # while the hub's name still has the lost addresses
  point_dns_at 61
  eventually prints held operate 'timeout 5 roost hub address list'
  assert_nothing_lost
  on 3 'rm -r /var/lib/roost/before-rescue'
}

add_two_nodes() {
  for machine in 4 5; do
    operate "roost pki issue node --pki ./pki --id $machine"
    prepare_node "$machine" new
    on "$machine" 'systemctl enable --now roost'
    eventually on "$machine" 'curl -sS http://127.0.0.1:9600/readyz'
    operate "roost cluster join --id $machine --address 10.0.0.$machine:7600"
    await_ready "$machine"
  done
  point_dns_at 4 5 3
  operate 'roost cluster status --wait --json' | jq -e '[.partitions[].voters | sort] | unique == [[3, 4, 5]]'
  send_events rescued
  assert_nothing_lost
  operate 'roost cluster verify'
  assert_no_crash 3 4 5
}

recover_owner_key() {
  [ "$(on 4 'roost policy recover --config /etc/roost/node.toml')" = "$owner" ] || fail "not the owner's key"
}

lose_all_machines() {
  for machine in 3 4 5; do
    destroy_machine "$machine"
  done
  for machine in 1 2 3; do
    prepare_node "$machine" new
  done
  point_dns_at 1 2 3
  cp "$work/$operator"/var/backups/roost/*.backup "$work/1/root/hub.backup"
  cp "$work/$operator/root/backup.key" "$work/1/root/"
  acknowledged=$in_backup
}

run_restore() {
  on 1 'roost restore hub.backup --key backup.key --config /etc/roost/node.toml'
}

restore_onto_full_disk() {
  on 1 'mount -t tmpfs -o size=1m,mode=700,uid=roost,gid=roost tmpfs /var/lib/roost'
  refuses 'nothing was restored.*No space left on device' run_restore
  on 1 '! find /var/lib/roost -mindepth 1 ! -name roost.pid | grep .'
  on 1 'umount /var/lib/roost'
}

restore_hub() {
  run_restore
  on 1 'systemctl enable --now roost'
  await_ready 1
  on 2 'systemctl enable --now roost'
  on 3 'systemctl enable --now roost'
  operate 'roost cluster status --wait 1h --json' | jq -e '[.partitions[].voters | sort] | unique == [[1, 2, 3]]'
  send_events restored
  assert_nothing_lost
  operate 'roost cluster verify'
}

restore_one_device() {
  operate 'roost device delete lamp-1
    roost restore /var/backups/roost/*.backup --key backup.key --device lamp-1'
  assert_nothing_lost
}

# Runs the commands of the two pages on backups, on a machine that is node, follower and operator at once.
follow_backup_guides() {
  create_machine 6
  copy_package 6 new
  on 6 'apt install ./roost_*.deb'
  python3 -B "$scripts/../tests/tests/python/backup_guides.py" installed "$work/6/root" \
    nsenter --target "$(pgrep -x -P "${supervisor[6]}" systemd)" --all env -i -C /root HOME=/root PATH=/usr/bin:/usr/sbin
  on 6 '! find /var/lib/roost ! -user roost | grep .'
  destroy_machine 6
}

remove_and_purge() {
  local pid
  for machine in 1 2 3; do
    pid=$(node_pid "$machine")
    on "$machine" "apt remove --yes roost; test ! -e /proc/$pid"
    prints '/var/lib/roost stays' on "$machine" 'apt purge --yes roost'
    on "$machine" 'test -s /etc/roost/node.toml; test -d /var/lib/roost/state
      ! find /usr /etc/systemd -name "*roost*" | grep .'
  done
  assert_no_crash 1 2 3
  operate 'apt purge --yes roost; test ! -e /etc/roost; test ! -e /var/lib/roost' # it never ran a node
}

clean_up() {
  local status=$?
  set +e
  [ "$status" -eq 0 ] || print_logs
  remove_machines
  rm -rf --one-file-system "$work"
  [ "$status" -eq 0 ] || fail "${step//_/ }"
}

steps_of() { # part
  case $1 in
    manual)
      echo bootstrap_debian make_certificates start_three_nodes upgrade_under_load check_hardening \
        give_the_hub_an_address cut_power_of_the_holder take_backup \
        lose_two_machines_and_rescue add_two_nodes recover_owner_key \
        lose_all_machines restore_onto_full_disk restore_hub restore_one_device remove_and_purge \
        follow_backup_guides
      ;;
    lint) echo prepare_ansible create_control_machine lint_playbooks ;;
    playbooks) echo prepare_ansible "${playbook_steps[@]}" assert_no_secret_was_logged ;;
    upgrade) echo prepare_ansible "${upgrade_steps[@]}" assert_no_secret_was_logged ;;
    recovery) echo prepare_ansible "${recovery_steps[@]}" assert_no_secret_was_logged ;;
    sites) echo prepare_ansible "${site_steps[@]}" assert_no_secret_was_logged ;;
    *) fail "there is no part $1; the parts are: $all_parts" ;;
  esac
}

end_part() {
  destroy_machines
  rm "$work/journals"
  acknowledged=0
}

all_parts="manual lint playbooks upgrade recovery sites"
steps="install_tools build_packages create_network"
for part in ${PARTS:-$all_parts}; do
  steps+=" $(steps_of "$part") end_part"
done
[ $# -eq 1 ] || [ $# -eq 2 ] || fail "usage: scripts/test-install.sh BINARY [OLD_BINARY]"
[ "$(id -u)" -eq 0 ] || fail "containers need root"
binary=$(realpath -e "$1")
old_binary=$(realpath -e "${2:-$1}")
work=$(mktemp -d)
exec 3>&1
trap clean_up EXIT
trap 'exit 130' INT TERM

for step in $steps; do
  printf '\n=== %s (at %d s)\n' "${step//_/ }" "$SECONDS"
  "$step"
done
printf '\n=== passed in %d s\n' "$SECONDS"
