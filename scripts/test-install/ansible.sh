# shellcheck shell=bash
# shellcheck disable=SC2016,SC2034,SC2154 # quoted commands run on a machine; test-install.sh shares the variables
# Ansible for test-install.sh. The operator's machine is the control machine: it runs the packaged playbooks, signs in
# to the others over SSH as `admin`, and uses sudo there. It has two releases of ansible-core.

debians_ansible=/usr/bin
current_ansible=/opt/ansible/bin
playbooks=/usr/share/roost/ansible
# The value of every variable that holds a credential.
credential=never-log-this-credential

prepare_ansible() {
  local packages=systemd,systemd-sysv,dbus,curl,iproute2,openssh-server,sudo,ansible-core,libfaketime
  packages+=,python3-cffi-backend # ansible-core needs it under a virtual name, which debootstrap does not resolve
  image=$base-$(sha256sum <<<"$packages" | cut -c 1-12)
  bootstrap "$image" "$packages"
  python_packages=${base%/*}/ansible-$(sha256sum <"$scripts/test-install/requirements.txt" | cut -c 1-12)
  if [ ! -d "$python_packages" ]; then
    rm -rf "$python_packages.part"
    python3 -m venv --clear "$work/pip"
    "$work/pip/bin/pip" install --quiet --disable-pip-version-check --target "$python_packages.part" \
      --python-version 3.11 --only-binary :all: --requirement "$scripts/test-install/requirements.txt"
    sed -i "1s,^#!.*,#!$current_ansible/python," "$python_packages.part"/bin/ansible*
    mv "$python_packages.part" "$python_packages"
  fi
}

create_control_machine() {
  [ -n "${supervisor[$operator]:-}" ] || create_machine "$operator"
  copy_package "$operator" new
  cp "$work"/new/roost_*.deb "$work/$operator/root/roost.deb"
  operate 'apt install ./roost_*.deb
    python3 -m venv --without-pip /opt/ansible
    mkdir -p .ssh group_vars host_vars
    ssh-keygen -q -t ed25519 -N "" -f .ssh/id_ed25519
    printf "%s\n" "User admin" "StrictHostKeyChecking accept-new" >.ssh/config'
  cp -a "$python_packages/." "$work/$operator/opt/ansible/lib/python3.11/site-packages/"
  cp "$python_packages"/bin/ansible* "$work/$operator$current_ansible/"
  : >"$work/ansible.log"
}

allow_ssh() { # machine...
  local machine
  for machine; do
    on "$machine" "useradd --create-home --password '*' admin
      echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
      install -d -o admin /home/admin/.ssh
      echo '$(cat "$work/$operator/root/.ssh/id_ed25519.pub")' >/home/admin/.ssh/authorized_keys" 3>/dev/null
  done
}

create_hosts() { # machine...
  local machine
  for machine; do
    create_machine "$machine"
    allow_ssh "$machine"
  done
}

write_inventory() { # machine, or machine:id if the node's id is not the machine's number...
  local node
  {
    echo 'all: {vars: {roost_hub: hub.example.com, roost_package: roost.deb}}'
    [ -z "${backup_host:-}" ] || echo "roost_backup: {hosts: {10.0.0.$backup_host: }}"
    printf '%s\n' 'roost:' '  hosts:'
    for node; do
      echo "    10.0.0.${node%:*}: {roost_node_id: ${node#*:}}"
    done
  } >"$work/$operator/root/inventory.yml"
}

write_variables() { # line...
  printf '%s\n' "$@" >"$work/$operator/root/group_vars/all.yml"
}

sign_in_as_owner() {
  echo 'export ROOST_CONNECTION_STRING=/root/pki/owner.txt ROOST_CA=/root/pki/ca.pem' >"$work/$operator/root/.profile"
}

# Runs a playbook with all the output that Ansible offers, and prints only its messages and its summary.
play() { # playbook, option...
  local status=0
  operate "LC_ALL=C.UTF-8 $ansible/ansible-playbook -vvv --diff -i inventory.yml $playbooks/$1.yml ${*:2}" \
    >"$work/play.log" 2>&1 || status=$?
  cat "$work/play.log" >>"$work/ansible.log"
  sed -En '/^ {4}"msg": \[$/,/^ {4}\]/p; /^ {4}"(msg|stderr)": "[^"]/p; /^(ERROR|\[ERROR|\[DEPRECATION)/p
    /UNREACHABLE/p; /^PLAY RECAP/,$p' "$work/play.log" | grep -Ev '^ {4}("msg": \[|\],?)$|All (items|assertions)|validation passed|OK \('
  return "$status"
}

# Lists what a playbook could have changed: files by the time of their last change, and processes.
machine_state() {
  local machine
  for machine in "${!supervisor[@]}"; do
    find "$work/$machine"/{etc,usr/bin,var/lib/dpkg/status,root/pki} -printf '%p %C@\n' 2>/dev/null || true
    on "$machine" 'systemctl show --property Id,MainPID --state active "roost*"' 3>/dev/null
  done | sort
}

without_change() { # command...
  machine_state >"$work/state"
  "$@"
  machine_state | diff "$work/state" - || fail "a machine was changed"
}

play_changes_nothing() { # playbook, option...
  without_change prints 'nothing to change' play "$@"
  ! grep -E ' changed=[1-9]' "$work/play.log" || fail "the playbook reports a change"
}

play_is_refused() { # pattern, playbook, option...
  without_change refuses "$1" play "${@:2}"
}

play_has_said() { # pattern
  grep -Eq "$1" "$work/play.log" || fail "expected: $1"
}

# Counts the nodes that accept clients, until assert_quorum_was_kept.
watch_quorum() {
  watching_since=$(date +%s)
  operate 'echo $$ >watch.pid
    while sleep 0.3; do
      up=0
      for node in 1 2 3; do ! (: <"/dev/tcp/10.0.0.$node/443") 2>/dev/null || up=$((up + 1)); done
      echo "$up"
    done >serving' 3>/dev/null &
  watch=$!
}

assert_quorum_was_kept() {
  local machine
  operate 'kill $(cat watch.pid)'
  wait "$watch" || true
  [ "$(sort -u "$work/$operator/root/serving" | xargs)" = "2 3" ] || fail "not one node at a time was stopped"
  # A node that has just started waits for the others, but is not ready until then.
  for machine in 1 2 3; do
    on "$machine" "journalctl --unit roost --since @$watching_since >journal
      ! grep -E 'no longer ready.*(majority|quorum) of the nodes' journal"
  done
}

# The journal has the command lines of sudo, and the arguments of Ansible's modules.
assert_no_secret_was_logged() {
  local machine pki=$work/$operator/root/pki
  {
    echo "$credential"
    find "$pki" -name policies.toml -exec sed -n 's/.*_key = "\(.*\)"/\1/p' {} +
    grep -rhv --include '*-key.pem' -e ----- "$pki" | grep -E '.{32}'
    grep -rhoP 'SharedAccessKey=\K.*|AGE-SECRET.*' "$pki" || true
  } >"$work/secrets"
  for machine in "${!supervisor[@]}"; do
    save_journal "$machine"
    [ "$machine" = "$operator" ] || on "$machine" '! find / -xdev -name ca-key.pem -o -name archive.key | grep .'
  done
  grep -q 'Invoked with' "$work/journals" || fail "the journals have no record of Ansible"
  ! grep -Ff "$work/secrets" "$work"/{ansible.log,journals} || fail "a secret was logged"
}

lint_playbooks() {
  operate "export LC_ALL=C.UTF-8 PATH=$current_ansible:\$PATH
    cp -r $playbooks linted
    cd linted
    ansible-lint --offline --strict --profile production
    python3 -c '
import yaml
defaults = yaml.safe_load(open(\"roles/roost/defaults/main.yml\"))
options = yaml.safe_load(open(\"roles/roost/meta/argument_specs.yml\"))[\"argument_specs\"][\"main\"][\"options\"]
del defaults[\"roost_address\"]
assert defaults == {name: option[\"default\"] for name, option in options.items() if \"default\" in option}'"
  prints roost_floating_ips operate "LC_ALL=C.UTF-8 ansible-doc --type role --roles-path $playbooks/roles roost" >/dev/null
}
