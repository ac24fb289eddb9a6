# shellcheck shell=bash
# shellcheck disable=SC2016,SC2034,SC2154 # quoted commands run on a machine; test-install.sh shares the variables
# The part "sites" of test-install.sh, with both releases of ansible-core. Machine 1 is the first site, and machine 2
# the second.

site_steps=(create_two_sites wait_for_the_lock_of_dpkg resume_an_interrupted_pairing repeat_after_a_failover
  fail_back_after_a_failed_check resume_an_interrupted_rehearsal go_back_after_a_forced_failover
  add_a_node_to_the_standby replace_a_lost_site upgrade_both_sites rehearse_under_load)

write_sites() { # the first site's nodes...
  write_inventory "$@"
  echo 'roost_second_site: {hosts: {10.0.0.2: {roost_node_id: 1}}, vars: {roost_floating_ips: [10.0.0.62]}}' \
    >>"$work/$operator/root/inventory.yml"
}

at_site() { # machine, arguments of roost
  local key=pki/second-site/cluster.key
  [ "$1" = 2 ] || key='$(ls pki/cluster.key 2>/dev/null || echo pki/owner.txt)'
  operate "roost $2 --connection-string $key --via 10.0.0.$1"
}

assert_standby_is() { # machine
  prints 'this site +standby' at_site "$1" 'standby status hub.example.com'
}

create_two_sites() {
  ansible=$current_ansible backup_host=
  create_control_machine
  cp "$work"/old/roost_*.deb "$work/$operator/root/old.deb"
  create_hosts 1 2
  on 1 '! python3 -c "import apt"'
  sign_in_as_owner
  point_dns_at 1
  write_sites 1
  write_variables 'roost_settings: {hub: {partitions: 2}}' 'roost_after_failover: sh move-name' 'roost_package: old.deb'
  cat >"$work/$operator/root/move-name" <<'END'
case $1 in
  first) echo 10.0.0.1 hub.example.com >/etc/hosts ;;
  second) echo 10.0.0.62 hub.example.com >/etc/hosts ;;
esac
END
}

# Machine 1 installs updates until apt-get has run for five seconds. The run ends at the copy.
wait_for_the_lock_of_dpkg() {
  cat >"$work/1/root/lock.py" <<'END'
import fcntl, os, time
locks = [open(path, "w") for path in ("/var/lib/dpkg/lock-frontend", "/var/cache/apt/archives/lock")]
for lock in locks:
    fcntl.lockf(lock, fcntl.LOCK_EX)
while os.system("grep -qsx apt-get /proc/[0-9]*/comm"):
    time.sleep(1)
time.sleep(5)
locks[0].close()
time.sleep(3600)
END
  on 1 'systemd-run --unit updates python3 /root/lock.py'
  printf '%s\n' '#!/bin/sh' '[ "$1 $2" != "standby create" ] && exec roost "$@"' |
    install /dev/stdin "$work/$operator/root/refusing-roost"
  refuses 'copy the hub from the first site to the second' play install -e roost_command=./refusing-roost
  play_has_said 'Waiting for cache lock'
  on 1 'systemctl stop updates'
}

resume_an_interrupted_pairing() {
  create_lamp
  send_events early
  # Without this file, the second site is like any other hub of the same name.
  operate 'mv pki/second-site/awaits-copy .'
  play_is_refused 'both may have data.*roost_discard_site=first or second' install
  operate 'mv awaits-copy pki/second-site/'
  prints 'ready: a planned failover' play install
  assert_standby_is 2
  operate 'test ! -e pki/second-site/awaits-copy; ! cmp -s pki/ca.pem pki/second-site/ca.pem'
}

repeat_after_a_failover() {
  ansible=$debians_ansible
  at_site 2 'standby promote hub.example.com'
  point_dns_at 62
  play_changes_nothing install
  assert_standby_is 1
}

assert_rehearsal_has_ended() {
  eventually assert_standby_is 1
  operate 'grep 10.0.0.62 /etc/hosts; test ! -e pki/rehearsal.json; roost device list >devices; ! grep rehearsal devices'
}

fail_back_after_a_failed_check() {
  echo 'roost_after_failover: test second =' >"$work/$operator/root/failing.yml"
  refuses 'the rehearsal has failed; the second site is the primary' play rehearse -e @failing.yml
  play_has_said 'roost_after_failover has failed for the first site'
  assert_rehearsal_has_ended
}

resume_an_interrupted_rehearsal() {
  echo 'roost_after_failover: kill $PPID; true' >"$work/$operator/root/failing.yml"
  refuses 'failed over to the first site' play rehearse -e @failing.yml
  eventually assert_standby_is 2
  prints 'complete an interrupted rehearsal' play rehearse
  assert_rehearsal_has_ended
}

go_back_after_a_forced_failover() {
  power_off 2
  at_site 1 'standby promote hub.example.com --force --yes'
  point_dns_at 1
  power_on 2
  eventually prints demoted at_site 2 'hub list'
  play_is_refused 'the second is demoted.*roost_discard_site=second' install
  play_is_refused 'roost_discard_site names the primary' install -e roost_discard_site=first
  play_is_refused 'a rehearsal needs a primary and its standby' rehearse
  prints "erase the second site's hub" play install -e roost_discard_site=second
  play_changes_nothing install -e roost_discard_site=second --check
  at_site 2 'standby promote hub.example.com'
  point_dns_at 62
}

add_a_node_to_the_standby() {
  create_hosts 3
  write_sites 1 3
  prints 'join node 3 at the first site' play add-node
  prints 'its addresses +10.0.0.1:443, 10.0.0.3:443' at_site 2 'standby status hub.example.com'
  operate 'roost hub show --json --via 10.0.0.3' | jq -e '.aliases | index("10.0.0.3")'
  # The second site's node 1 is not the one to replace.
  write_sites 3
  play_is_refused 'no new host to take the place of node 1' replace-node -e roost_replaces=1
  ! grep 'still in the inventory' "$work/play.log" || fail "the wrong site was chosen"
}

# The new site has three nodes.
replace_a_lost_site() {
  destroy_machine 1
  destroy_machine 3
  write_sites
  play_changes_nothing install --check
  create_hosts 1 3 4
  backup_host=2 write_sites 1 3 4
  on 2 'echo 10.0.0.62 hub.example.com >>/etc/hosts'
  operate 'rm pki/cluster.json'
  play_is_refused 'the second site is paired with another cluster' install
  at_site 2 'standby remove hub.example.com --yes'
  prints 'copy the hub from the second site to the first' play install
  on 2 '! grep -q -e --via /etc/roost/backup-archive.env'
}

# The site with one node may restart only as the standby.
upgrade_both_sites() {
  local machine order expected='10.0.0.2,follows,10.0.0.1,10.0.0.3,10.0.0.4,follows'
  operate 'sed -i /roost_package/d group_vars/all.yml'
  play_is_refused 'roost_allow_downtime' upgrade
  at_site 1 'standby promote hub.example.com'
  play upgrade -e roost_finish_upgrade=true
  order=$(grep -oP '^TASK .*(Restart \K10[0-9.]+|standby \Kfollows|upgrade at the \K\w+)' "$work/play.log" | paste -sd ,)
  ! is_new_level || expected+=,second,first
  [ "$order" = "$expected" ] || fail "the order was: $order"
  for machine in 1 2 3 4; do
    at_site "$machine" 'cluster status --json' | jq -e '.level == .newestLevel'
    on "$machine" "test /proc/$(node_pid "$machine")/exe -ef /usr/bin/roost"
  done
  at_site 2 'standby promote hub.example.com'
}

rehearse_under_load() {
  ansible=$current_ansible
  start_load
  prints 'failed over to the first site' play rehearse
  play_has_said 'the second site has the last write'
  assert_rehearsal_has_ended
  stop_load
}
