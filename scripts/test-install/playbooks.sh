# shellcheck shell=bash
# The part "playbooks" of test-install.sh: the life of a cluster, with the current ansible-core.

playbook_steps=(create_bare_machines refuse_bad_inventories refuse_unfit_machines install_by_playbook
  use_dashboard_and_backup refuse_to_harm_the_cluster change_a_setting resume_an_interrupted_restart
  add_a_node_by_playbook replace_a_node_by_playbook)

write_settings() { # the sections of roost_settings
  write_variables 'roost_floating_ips: [10.0.0.61]' "roost_backup_environment: {ROOST_UNUSED: $credential}" \
    "roost_settings: {otlp: {endpoint: 'http://127.0.0.1:4318', headers: {authorization: $credential}}, $1}"
}

create_bare_machines() {
  ansible=$current_ansible backup_host=$operator
  create_control_machine
  allow_ssh "$operator"
  create_hosts 1 2 3
  write_inventory 1 2 3
  write_settings ''
}

refuse_bad_inventories() {
  write_inventory 1 2 3 7
  play_is_refused '10.0.0.7.*UNREACHABLE' install
  write_inventory 1 2 3:2
  play_is_refused 'have the same roost_node_id, 2' install -e roost_address=10.0.0.1
  play_has_said 'have the same address, 10.0.0.1'
  write_inventory 1 2 3
  play_is_refused 'without --limit' install --limit 10.0.0.1,10.0.0.2
  play_is_refused 'did you mean roost_floating_ips' install -e roost_floating_ip=10.0.0.61
  play_is_refused 'roost_timeout' install -e roost_timeout=soon
  operate 'head -c 100000 roost.deb >part.deb'
  play_is_refused 'part.deb: it is truncated' install -e roost_package=part.deb
  play_is_refused 'install.yml creates one' upgrade
  write_settings 'log: {fromat: json}'
  play_is_refused 'roost_settings is invalid.*fromat' install
  write_settings ''
  operate 'sed -i s/roost_backup:/roost_backups:/ inventory.yml'
  play_is_refused 'no group roost_backups; did you mean roost_backup' install
  : >"$work/$operator/root/inventory.yml"
  play_is_refused 'no host in the group roost' install
  write_inventory 1 2 3
}

refuse_unfit_machines() {
  # Containers share the clock, so it is wrong only for what sudo runs.
  on 2 'printf "%s\n" FAKETIME=+10m "LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketime.so.1)" >/etc/wrong-clock
    echo "Defaults env_file=/etc/wrong-clock" >/etc/sudoers.d/clock'
  on 3 'mkdir -p /var/lib/roost/state'
  play_is_refused '10.0.0.2: the clock is [56].. s ahead' install -e roost_floating_ips=10.0.1.61
  play_has_said '10.0.0.3 has the data of an existing cluster'
  play_has_said 'floating IP 10.0.1.61 is in none of'
  on 2 'rm /etc/sudoers.d/clock'
  on 3 'rm -r /var/lib/roost
    systemd-run --unit web python3 -m http.server --directory /srv 443'
  eventually on 3 'curl -sS http://127.0.0.1:443'
  play_is_refused '10.0.0.3: port 443 is in use by python3' install -e roost_floating_ips=10.0.0.9
  play_has_said 'floating IP 10.0.0.9 is in use'
  on 3 'systemctl stop web'
  without_change prints '10.0.0.3: start node 3' play install --check
}

install_by_playbook() {
  local began=$SECONDS
  prints 'self-healing: on' play install
  echo "from the inventory to a healthy cluster in $((SECONDS - began)) s, at a load of $(cut -d ' ' -f 1 /proc/loadavg)"
  sign_in_as_owner
  point_dns_at 61
  operate 'roost cluster status'
  create_lamp
  send_events installed
  play_changes_nothing install
  play_changes_nothing install --check
  check_hardening
}

use_dashboard_and_backup() {
  local machine
  for machine in 1 2 3 61; do
    operate "curl -sS --fail --cacert pki/ca.pem https://10.0.0.$machine:8600/ >page; grep -qi '<html' page"
  done
  operate 'roost dashboard --url https://10.0.0.61:8600 >link; grep -q https://10.0.0.61:8600 link'
  prints 'is whole' operate 'roost backup verify /var/lib/roost-backup/archive --key pki/archive.key'
}

refuse_to_harm_the_cluster() {
  operate 'mv pki lost-pki'
  play_is_refused 'has the data of an existing cluster, but /root/pki has no CA' install
  operate 'roost pki init --pki pki --hub hub.example.com >/dev/null'
  play_is_refused '10.0.0.1 belongs to another cluster' install
  operate 'rm -r pki; mv lost-pki pki; mkdir away; mv pki/archive.* away/'
  play_is_refused 'has neither archive.key nor archive.pub' install -e '{\"roost_floating_ips\":[]}'
  play_has_said 'no node could hold the floating IP 10.0.0.61'
  operate 'mv away/* pki/'
  play_is_refused "hub's name cannot be changed" install -e roost_hub=other.example.com
  write_inventory 1:2 2:1 3
  play_is_refused 'holds the data of node 1, but roost_node_id is 2' install
  write_inventory 1 2
  play_is_refused 'node 3 at 10.0.0.3:7600 is a member of the cluster, but is not in the inventory' install
  write_inventory 1 2 3
  write_settings 'storage: {dir: /srv/roost}'
  play_is_refused 'the data is in /var/lib/roost' install
}

change_a_setting() {
  point_dns_at 1 2 3
  start_load
  write_settings 'node: {consensus_threads: 3}'
  without_change prints 'restart node 3 for node.consensus_threads' play install --check
  watch_quorum
  play install
  assert_quorum_was_kept
  play_changes_nothing install
  without_change prints 'restart node 3 for kafka.listen' play install --check -e roost_kafka=true
}

# The run ends at the first `--may-stop`, when node 1 has its renewed certificate but has not restarted.
resume_an_interrupted_restart() {
  local machine pids=()
  for machine in 1 2 3; do
    pids[machine]=$(node_pid "$machine")
  done
  operate 'cp pki/server-key.pem pinned-key.pem
    for id in 1 2 3; do roost pki issue node --id $id --days 20; done
    roost pki issue server --dns hub.example.com --dns old.example.com --ip 10.0.0.1 --keep-key --days 20
    cat >refusing-roost <<"END"
#!/bin/sh
case "$*" in *--may-stop*) exit 1 ;; esac
exec roost "$@"
END
    chmod +x refusing-roost'
  refuses 'issue node-2.pem \(20 days left\)' play install -e roost_command=./refusing-roost -e roost_timeout=10
  for machine in 1 2 3; do
    [ "$(node_pid "$machine")" = "${pids[machine]}" ] || fail "node $machine was restarted although it was needed"
  done
  watch_quorum
  prints 'restart node 1 for an interrupted run' play install
  assert_quorum_was_kept
  for machine in 1 2 3; do
    [ "$(node_pid "$machine")" != "${pids[machine]}" ] || fail "node $machine has its old certificate"
  done
  operate 'cmp pki/server-key.pem pinned-key.pem
    curl -sS --cacert pki/ca.pem --resolve old.example.com:443:10.0.0.2 https://old.example.com/readyz'
}

assert_voters() { # the nodes that have replicas, as a JSON array
  operate 'roost cluster status --json' | jq -e --argjson nodes "$1" '
    [.nodes[].id] == $nodes and ([.partitions[].replicas[]] | unique) == $nodes
    and all(.partitions[]; .voters == [] or (.voters | sort) == (.replicas | sort))'
}

add_a_node_by_playbook() {
  local before
  before=$(node_pid 1)
  create_hosts 4
  write_inventory 1 2 3 4
  play_is_refused 'add it with add-node.yml' install
  on 4 'mkdir -p /var/lib/roost/{state,files/0}
    printf "version 1\ncluster %032x\nhub 0\nnode 4\nstart 1\n" 7 >/var/lib/roost/files/0/owner'
  play_is_refused '10.0.0.4: /var/lib/roost holds the data of another cluster' add-node
  on 4 'rm -r /var/lib/roost'
  # From here on, only the cluster key may manage nodes.
  operate 'roost cluster key --out pki/cluster.key'
  prints 'join node 4' play add-node
  as_cluster_operator assert_voters '[1, 2, 3, 4]'
  operate 'roost hub show --json --via 10.0.0.4' | jq -e '.aliases | index("10.0.0.4")'
  [ "$(node_pid 1)" = "$before" ] || fail "a new node has restarted an old one"
  play_changes_nothing add-node
}

as_cluster_operator() { # command...
  sed -i s/owner.txt/cluster.key/ "$work/$operator/root/.profile"
  "$@"
  sign_in_as_owner
}

# The new machine has the address of the dead one.
replace_a_node_by_playbook() {
  destroy_machine 2
  create_hosts 2
  play_is_refused 'node 2 has run before, but this host has none of its data' install
  play_is_refused 'node 2 is still in the inventory' replace-node -e roost_replaces=2
  write_inventory 1 2:5 3 4
  prints 'remove node 2 from the cluster' play replace-node -e roost_replaces=2
  as_cluster_operator assert_voters '[1, 3, 4, 5]'
  play_changes_nothing replace-node -e roost_replaces=2
  play_changes_nothing install
  stop_load
  as_cluster_operator operate 'roost cluster verify'
  assert_no_crash 1 2 3 4
}
