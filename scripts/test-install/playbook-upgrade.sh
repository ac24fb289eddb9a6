# shellcheck shell=bash
# The part "upgrade" of test-install.sh, with Debian's ansible-core.

upgrade_steps=(make_certificates start_three_nodes hand_over_to_ansible refuse_bad_upgrades roll_back_by_playbook
  upgrade_by_playbook take_over_the_settings)

assert_nodes_run() { # binary
  operate 'roost cluster status --json' | jq -e --arg release "$("$1" --version | cut -d ' ' -f 2)" \
    '[.nodes[].release] == [$release, $release, $release]'
}

is_new_level() {
  [ "$("$binary" --version | cut -d . -f 1,2)" != "$("$old_binary" --version | cut -d . -f 1,2)" ]
}

hand_over_to_ansible() {
  ansible=$debians_ansible backup_host=
  create_control_machine
  cp "$work"/old/roost_*.deb "$work/$operator/root/old.deb"
  allow_ssh 1 2 3
  write_inventory 1 2 3
}

refuse_bad_upgrades() {
  play_is_refused 'upgrade.yml' install
  power_off 3
  play_is_refused '10.0.0.3.*UNREACHABLE' upgrade
  write_inventory 1 2
  play_is_refused 'node 3 .* is not in the inventory' upgrade
  write_inventory 1 2 3
  power_on 3
  await_ready 3
  without_change prints 'restart node 3 for the new release' play upgrade --check
}

roll_back_by_playbook() {
  start_load
  watch_quorum
  play upgrade
  assert_nodes_run "$binary"
  play_is_refused 'roost_allow_downgrade' upgrade -e roost_package=old.deb
  play upgrade -e roost_package=old.deb -e roost_allow_downgrade=true
  assert_nodes_run "$old_binary"
}

# Node 2 has the package already, as after an interrupted run.
upgrade_by_playbook() {
  replace_package 2 new
  play upgrade -e roost_finish_upgrade=true
  assert_quorum_was_kept
  assert_nodes_run "$binary"
  operate 'roost cluster status --json' | jq -e '.level == .newestLevel'
  stop_load
  operate 'roost cluster verify'
  play_changes_nothing upgrade -e roost_finish_upgrade=true
  if is_new_level; then
    play_is_refused 'cannot read its data' upgrade -e roost_package=old.deb -e roost_allow_downgrade=true
  fi
}

take_over_the_settings() {
  on 2 'printf "%s\n" "[cluster.raft]" "snapshot_after = 600" >>/etc/roost/node.toml'
  play_is_refused '10.0.0.2: node.toml was written by hand, and its cluster.raft.snapshot_after would be lost' install
  echo 'roost_settings: {cluster: {raft: {snapshot_after: 600}}}' >"$work/$operator/root/host_vars/10.0.0.2.yml"
  backup_host=3
  write_inventory 1 2 3
  play_is_refused 'hub.example.com does not resolve there' install
  write_variables 'roost_floating_ips: [10.0.0.61]'
  operate "echo vault-password >vault
    LC_ALL=C.UTF-8 ansible-vault encrypt_string --vault-password-file vault --stdin-name ROOST_UNUSED <<<$credential |
      sed '1s/^/roost_backup_environment:\n  /' >>group_vars/all.yml" 3>/dev/null
  watch_quorum
  prints 'restart node 1 for addresses.networks, dashboard.listen' play install --vault-password-file vault
  assert_quorum_was_kept
  on 3 "grep -q $credential /etc/roost/backup-archive.env"
  play_changes_nothing install --vault-password-file vault
  point_dns_at 61
  send_events adopted
  assert_nothing_lost
}
