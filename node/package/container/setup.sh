#!/bin/bash
# The service `setup` of compose.yaml: creates the CA, the certificates and the keys once, and gives each node its own.
#
#   setup.sh [renew]      `renew` issues the certificates of the nodes and the server again
#
# The operator's volume is the working directory, and node N's is /keys/N.
set -euo pipefail
umask 077

fail() {
  echo "error: $*" >&2
  exit 1
}

issue_certificates() { # folder of the CA
  local id kind=--dns
  for id in 1 2 3; do
    roost pki issue node --pki "$1" --id "$id"
  done
  [[ ! $HUB =~ ^[0-9.]+$ ]] || kind=--ip
  roost pki issue server --pki "$1" "$kind" "$HUB"
} >/dev/null

# The folder gets its name last, so that an interrupted run starts again. No key goes to the container's log.
create_pki() {
  ! compgen -G '/keys/*/ca.pem' >/dev/null ||
    fail "the nodes have keys, but the volume \`operator\` has no CA; restore its folder pki"
  rm -rf pki.part
  roost pki init --pki pki.part --hub "$HUB" | grep -o "HostName=.*=iothubowner;[^' ]*" >owner.key
  issue_certificates pki.part
  echo "$HUB" >pki.part/hub-name
  sync --file-system .
  mv pki.part pki
  echo "created the CA, the certificates and the keys of $HUB"
}

# Replaces the file by renaming, because a running node reloads its certificates.
copy() { # file in pki, destination
  local mode=0644
  [[ $1 != *-key.pem && $1 != policies.toml ]] || mode=0600
  ! cmp -s "pki/$1" "$2" || return 0
  install -m "$mode" -o roost -g roost "pki/$1" "$2.part"
  mv "$2.part" "$2"
}

[[ $* == '' || $* == renew ]] || fail "usage: setup [renew]"
[ -d pki ] || create_pki
[ "$(<pki/hub-name)" = "$HUB" ] ||
  fail "this cluster was created as $(<pki/hub-name), but ROOST_HUB is $HUB; correct it in .env"
if [ "$*" = renew ]; then
  issue_certificates pki
  echo "renewed the certificates"
fi
chown -R roost:roost pki owner.key

for id in 1 2 3; do
  copy "node-$id-key.pem" "/keys/$id/node-key.pem"
  copy "node-$id.pem" "/keys/$id/node.pem"
  for file in ca.pem policies.toml server-key.pem server.pem; do
    copy "$file" "/keys/$id/$file"
  done
done
sync --file-system . /keys/*
