#!/bin/bash
# Compares the cluster's members with a list that has the node id of each pod.
#
#   members.sh check CHECKSUM ID...      before an upgrade or a rollback: fails if it would harm the cluster
#   members.sh apply CHECKSUM ID...      joins the listed nodes, and then removes the others
#
# The files checksum and nodes in /etc/roost describe the installed release. The other files are the new ones.
set -euo pipefail
action=$1
checksum=$2 # of the values that restart the pods
ids=("${@:3}")
declare -A ordinals states # of the members, by id

cluster() {
  local addresses
  if [ ! -d /etc/roost-tls ]; then
    roost cluster "$@" --via "$RELEASE-nodes"
    return
  fi
  # A public CA does not certify the name of a Service, so this dials the hub's name, at the addresses of the pods.
  addresses=$(getent hosts "$DOMAIN") || return 1
  sed "s/ .*/ $HUB/" <<<"$addresses" >/etc/hosts
  roost cluster "$@" --via "$HUB" --ca <(grep -hs '' /etc/roost-tls/ca.crt "$ROOST_CA" /etc/ssl/certs/ca-certificates.crt)
}

refuse() {
  echo "error: $*; nothing has changed" >&2
  exit 1
}

is_listed() { # id
  [[ " ${ids[*]} " == *" $1 "* ]]
}

is_installed_list() {
  [ -f /etc/roost/nodes ] && [ "$(</etc/roost/nodes)" = "${ids[*]}" ]
}

# Reads the rows of `cluster status`, which also prints them for an unhealthy cluster. Nodes outside of this release
# are ignored.
read_members() {
  local line row="^ +([0-9]+) +$RELEASE-([0-9]+)\.$DOMAIN:7600 (.*)"
  ordinals=() states=()
  while IFS= read -r line; do
    [[ $line =~ $row ]] || continue
    ordinals[${BASH_REMATCH[1]}]=${BASH_REMATCH[2]}
    states[${BASH_REMATCH[1]}]=${BASH_REMATCH[3]}
  done < <(cluster status)
  [ "${#ordinals[@]}" -gt 0 ]
}

is_down() { # id
  [[ ${states[$1]} =~ \ (down|never\ started) ]]
}

restarts_pods() {
  [ "$(</etc/roost/checksum)" != "$checksum" ]
}

# This runs in the new image, so it is also refused if that cannot be pulled.
check_configuration() {
  local id
  for id in "${ids[@]}"; do
    [ -f "/etc/roost-keys/node-$id.pem" ] || refuse "the Secret has no node-$id.pem"
  done
  [ ! -d /etc/roost-tls ] || [ -s /etc/roost-tls/tls.crt ] || refuse "the Secret in \"tlsSecret\" has no tls.crt"
  HOSTNAME=$RELEASE-0 /etc/roost/node.sh config print >/dev/null || refuse "a node would not start with these values"
}

# A rolling update begins with the last pod, even if an earlier one is down. Unready pods at the end are replaced first,
# so an upgrade can correct them.
check_order() {
  local installed ordinal unready=
  read -ra installed </etc/roost/nodes
  for ordinal in "${!installed[@]}"; do
    if ! timeout 5 roost-ready "$RELEASE-$ordinal.$DOMAIN:9600" >/dev/null; then
      unready=$RELEASE-$ordinal
    elif [ -n "$unready" ]; then
      refuse "pod $unready is not ready, so restarting $RELEASE-$ordinal could cost the quorum." \
        "If this change repairs it, add --no-hooks, and delete that pod right afterwards"
    fi
  done
}

check_list() {
  local id ordinal dropped=0
  read_members || refuse "the list cannot be checked without the cluster's status (--no-hooks skips the check)." \
    "If the hub's access settings refuse this pod, put a cluster key in owner.key"
  for id in "${!ordinals[@]}"; do
    ordinal=${ordinals[$id]}
    if is_listed "$id"; then
      [ "${ids[ordinal]:-}" = "$id" ] || refuse "node $id must keep its place in the list, for pod $RELEASE-$ordinal"
    elif [ "$ordinal" -ge "${#ids[@]}" ]; then
      ((++dropped == 1)) || refuse "stopping several nodes at once could cost the quorum: shorten the list by one"
      # A rolling update would stop a second pod at the same moment.
      ! restarts_pods ||
        refuse "the list drops node $id while other values change: keep $id in \"nodes\", or drop it in an upgrade of its own"
    else
      is_down "$id" || refuse "node $id is running in pod $RELEASE-$ordinal, so node ${ids[ordinal]} cannot replace it"
    fi
  done
}

check() {
  # Argo CD also runs this hook before the installation.
  [ -f /etc/roost/nodes ] || return 0
  check_configuration
  is_installed_list || check_list
  ! restarts_pods || check_order
}

# The Job of a failed upgrade can outlive the next one, so it acts only while its list is the installed one.
apply() {
  local id ordinal
  is_installed_list && read_members || return 1
  for ordinal in "${!ids[@]}"; do
    id=${ids[ordinal]}
    [ -n "${ordinals[$id]:-}" ] || cluster join --id "$id" --address "$RELEASE-$ordinal.$DOMAIN:7600" || return 1
  done
  for id in "${!ordinals[@]}"; do
    is_listed "$id" || { is_down "$id" && cluster remove --id "$id"; } || return 1
  done
}

if [ "$action" = check ]; then
  check
else
  until apply; do sleep 2; done
  echo "the members are ${ids[*]}"
fi
