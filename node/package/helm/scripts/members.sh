#!/bin/bash
# Compares the cluster's members with a list that has the node id of each pod.
#
#   members.sh check CHECKSUM ID...      before an upgrade or a rollback: fails if the list would harm the cluster
#   members.sh apply CHECKSUM ID...      joins the listed nodes, and then removes the others
set -euo pipefail
action=$1
checksum=$2 # of the other values
ids=("${@:3}")
declare -A ordinals states # of the members, by id

cluster() {
  roost cluster "$@" --via "$RELEASE-nodes"
}

refuse() {
  echo "error: $*; nothing has changed" >&2
  exit 1
}

is_listed() { # id
  [[ " ${ids[*]} " == *" $1 "* ]]
}

is_installed_list() {
  [ "$(</etc/roost/nodes)" = "${ids[*]}" ]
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

check() {
  local id ordinal dropped=0
  ! is_installed_list || return 0
  read_members || refuse "no node answers, so the list cannot be checked (--no-hooks skips the check)"
  for id in "${ids[@]}"; do
    [ -f "/etc/roost-keys/node-$id.pem" ] || refuse "the Secret has no node-$id.pem"
  done
  for id in "${!ordinals[@]}"; do
    ordinal=${ordinals[$id]}
    if is_listed "$id"; then
      [ "${ids[ordinal]:-}" = "$id" ] || refuse "node $id must keep its place in the list, for pod $RELEASE-$ordinal"
    elif [ "$ordinal" -ge "${#ids[@]}" ]; then
      ((++dropped == 1)) || refuse "stopping several nodes at once could cost the quorum: shorten the list by one"
      # A rolling update would stop a second pod at the same moment.
      [ "$(</etc/roost/checksum)" = "$checksum" ] ||
        refuse "the list drops node $id while other values change: keep $id in \"nodes\", or drop it in an upgrade of its own"
    else
      is_down "$id" || refuse "node $id is running in pod $RELEASE-$ordinal, so node ${ids[ordinal]} cannot replace it"
    fi
  done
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
