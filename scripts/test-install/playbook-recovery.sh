# shellcheck shell=bash
# The part "recovery" of test-install.sh, with Debian's ansible-core, and a data folder outside /var/lib/roost.

recovery_steps=(resume_an_interrupted_installation correct_a_bad_setting renew_expired_certificates
  use_a_certificate_of_another_ca restore_onto_prepared_machines add_nodes_after_a_rescue)

resume_an_interrupted_installation() {
  ansible=$debians_ansible backup_host=
  create_control_machine
  create_hosts 1 2 3
  write_inventory 1 2 3
  write_variables 'roost_settings: {storage: {dir: /srv/roost}, hub: {partitions: 2}}'
  play install -e roost_start=false
  on 1 'systemctl start roost'
  eventually on 1 'curl -sS http://127.0.0.1:9600/readyz | grep "of the nodes"'
  on 3 'apt purge --yes roost; rm -r /etc/roost'
  play install
  sign_in_as_owner
  point_dns_at 1 2 3
  operate 'roost cluster status --json' | jq -e '.partitions | length == 2'
  create_lamp
  send_events resumed
  play_changes_nothing install
}

# The setting is valid, but no node can start with it.
correct_a_bad_setting() {
  local before
  before=$(node_pid 2)
  echo 'roost_settings: {storage: {dir: /srv/roost}, tls: {additional: [{certificate: absent.pem, key: absent.pem}]}}' \
    >"$work/$operator/root/bad.yml"
  refuses 'absent.pem' play install -e @bad.yml -e roost_timeout=6
  on 2 '! grep absent /etc/roost/node.toml'
  prints 'start node 1' play install
  [ "$(node_pid 2)" = "$before" ] || fail "the bad setting has reached a second node"
}

# With these certificates no command reaches a node, and no node reaches another.
renew_expired_certificates() {
  local machine
  operate 'export LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketime.so.1) FAKETIME=-30d
    for id in 1 2 3; do roost pki issue node --id $id --days 10; done
    roost pki issue server --dns hub.example.com --ip 10.0.0.1 --ip 10.0.0.2 --ip 10.0.0.3 --keep-key --days 10'
  for machine in 1 2 3; do
    cp "$work/$operator"/root/pki/{"node-$machine"{,-key}.pem,server.pem} "$work/$machine/etc/roost/"
    on "$machine" 'systemctl restart roost'
  done
  prints 'issue server.pem \(expired\)' play install -e roost_allow_downtime=true
  assert_nothing_lost
}

use_a_certificate_of_another_ca() {
  operate 'cp -a pki own-pki
    roost pki init --pki public --hub public.example.com >/dev/null
    roost pki issue server --pki public --out pki --dns hub.example.com'
  play_is_refused "name that CA's file in roost_server_ca" install
  play install -e roost_server_ca=public/ca.pem -e roost_via=hub.example.com
  operate 'roost cluster status --ca public/ca.pem
    cmp own-pki/ca.pem pki/ca.pem
    cp own-pki/server*.pem pki/'
  prints 'replace the server certificate' play install
}

restore_onto_prepared_machines() {
  local machine
  operate 'roost backup hub.backup'
  for machine in 1 2 3; do
    destroy_machine "$machine"
  done
  create_hosts 1 2 3
  play_is_refused 'records a cluster, but no host has its data.*roost_start=false' install
  prints 'Next, run .roost restore' play install -e roost_start=false
  cp "$work/$operator/root/hub.backup" "$work/1/root/"
  on 1 'roost restore hub.backup --config /etc/roost/node.toml'
  operate 'rm pki/cluster.json'
  play_is_refused '10.0.0.2 has no data.*start the other nodes first' install
  on 1 'systemctl start roost'
  await_ready 1
  play install
  assert_voters '[1, 2, 3]'
  assert_nothing_lost
  play_changes_nothing install
}

add_nodes_after_a_rescue() {
  operate 'roost cluster verify' # node 3 has everything, so the rescue must lose nothing
  destroy_machine 1
  destroy_machine 2
  create_hosts 1 2
  eventually on 3 'curl -sS http://127.0.0.1:9600/readyz | grep false'
  play_is_refused 'node 1 has run before.*roost rescue' install
  on 3 'systemctl stop roost
    runuser -u roost -- roost rescue --config /etc/roost/node.toml --lost 1,2 --confirm hub.example.com
    systemctl start roost'
  await_ready 3
  operate 'rm pki/cluster.json'
  play_is_refused 'node 1 was removed from the cluster' add-node
  write_inventory 1:4 2:5 3
  play add-node
  assert_voters '[3, 4, 5]'
  assert_nothing_lost
}
