#!/usr/bin/env bash
# Follows docs/operations/containers.md with Podman and Docker Compose, and starts the development image.
# The commands are those of the documentation: change both together.
#
#   scripts/test-containers.sh BINARY [OLD_BINARY]      as root, on Debian
#
# The cluster is formed with OLD_BINARY, an earlier release, and upgraded to BINARY. Without one, both images hold
# BINARY. The first run fetches Debian, Podman and Compose.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin
scripts=$(dirname "$(realpath "$0")")
. "$scripts/test-install/machines.sh"
. "$scripts/test-install/assertions.sh"
. "$scripts/test-containers/engine.sh"
. "$scripts/test-containers/devices.sh"

# === the operator's routines ===

# Like `compose run --rm`, which always exits with 0 on Podman 4.3.
run_service() { # service, argument...
  local status=0
  compose run --name one-off "$@" || status=$?
  podman rm --force --ignore one-off >/dev/null
  return "$status"
}

roost() {
  run_service roost "$@"
}

may_stop() { # node, time to wait
  compose run --rm roost cluster status --may-stop "$1" --wait "$2" | grep 'may be stopped now'
}

fetch() { # argument of curl...
  curl -sS --fail --max-time 90 --cacert ca.pem "$@"
}

container_of() { # service
  echo "roost-cluster-$1-1"
}

inspect() { # service, template
  podman inspect --format "$2" "$(container_of "$1")"
}

read_events() {
  compose run --rm --entrypoint timeout roost 1m roost monitor-events --since 1d --json
}

# === steps with the network ===

# The steps write to a copy of the checkout, which has two releases in dist/.
copy_checkout() {
  local archive
  mkdir "$work/checkout" "$work/unpacked"
  (cd "$scripts/.." && cp -r --parents .dockerignore Containerfile compose.yaml examples/testing/devices.csv \
    node/package/container "$work/checkout")
  SITE=none DPKG_DEB_COMPRESSOR_LEVEL=0 "$scripts/package.sh" "$binary" "$work/checkout/dist"
  archive=$(echo "$work"/checkout/dist/roost-*.tar.gz)
  tar -xf "$archive" -C "$work/unpacked"
  cp "$work"/unpacked/*/usr/bin/roost "$work/checkout/roost"
  [ "$old_binary" = "$binary" ] || cp "$old_binary" "$work"/unpacked/*/usr/bin/roost
  tar -cf - -C "$work/unpacked" "roost-$version" | gzip -1 >"${archive/roost-$version/roost-old}"
  rm -r "$work/unpacked"
}

# === steps without it ===

refuse_to_guess_the_release() {
  cd "$work/checkout/node/package/container"
  echo "ROOST_BASE=$base_image" >.env
  refuses 'error: VERSION must select one archive for \w+; dist/ has: roost-.* roost-old' compose build setup | tail -n 3
}

start_cluster() {
  echo ROOST_VERSION=old >>.env
  quietly compose up --wait
  prints '3 +node-3:7600 +up' roost cluster status --wait
  compose cp node-1:/etc/roost/keys/ca.pem .
}

check_confinement() {
  local id
  for id in 1 2 3; do
    compose exec -T "node-$id" bash -ec "grep -P '^Uid:\t10001' /proc/1/status
      grep -P '^CapBnd:\t0+$' /proc/1/status
      grep -P '^NoNewPrivs:\t1' /proc/1/status
      grep -E '^\S+ / \S+ ro,' /proc/1/mounts >/dev/null
      cd /etc/roost/keys
      test \"\$(echo *)\" = 'ca.pem node-key.pem node.pem policies.toml server-key.pem server.pem'"
    podman cp "$(container_of "node-$id"):/etc/roost/keys/node.pem" "$work/node.pem"
    prints "node-$id.roost.internal" openssl x509 -noout -subject -in "$work/node.pem"
  done
  prints '^haproxy$' compose exec -T balancer whoami
  podman run --rm --network none --entrypoint bash localhost/roost-node:old -ec '
    test -s /usr/share/doc/roost/copyright; test -s /usr/share/doc/roost/third-party-licenses.txt
    test -s /etc/ssl/certs/ca-certificates.crt
    test -z "$(find /etc/roost /var/lib/roost -type f)"'
  [[ $(compose logs) != *SharedAccessKey=* ]] || fail "a key is in the logs"
}

open_dashboard() {
  prints '^https://localhost:8600/#sr=' roost dashboard
  prints '<title>' fetch https://localhost:8600/ >/dev/null
}

start_device() {
  connect_device thermostat-1 ca.pem
  assert_devices_send
}

upgrade_under_load() {
  local id balancer
  balancer=$(inspect balancer '{{.Id}}')
  sed -i "s/^ROOST_VERSION=.*/ROOST_VERSION=$version/" .env
  quietly compose build setup
  for id in 1 2 3; do
    may_stop "$id" 5m
    compose up --no-deps --force-recreate --wait "node-$id"
    prints "roost-node:$version" inspect "node-$id" '{{.ImageName}}'
    assert_devices_send
  done
  roost cluster status --wait
  prints 'the upgrade is finished' roost cluster upgrade
  [ "$(inspect balancer '{{.Id}}')" = "$balancer" ] || fail "the balancer was replaced"
}

# One of them has the device's connection.
kill_each_node() {
  local id
  for id in 1 2 3; do
    compose kill "node-$id"
    assert_devices_send
    podman start "$(container_of "node-$id")"
    eventually roost cluster status --wait
  done
}

restart_a_crashed_node() {
  kill -KILL "$(inspect node-2 '{{.State.Pid}}')"
  eventually prints '^1 running' inspect node-2 '{{.RestartCount}} {{.State.Status}}'
  eventually roost cluster status --wait
}

stop_gracefully_until_the_quorum_is_lost() {
  compose stop node-2
  prints '^0 30$' inspect node-2 '{{.State.ExitCode}} {{.Config.StopTimeout}}'
  prints 'run: stopped' compose logs --tail 1 node-2
  assert_devices_send
  refuses 'without node 3' may_stop 3 1s
  compose stop node-3
  # Podman 4.3 ignores failed checks during the whole start period, so the engine's status may lag by minutes.
  eventually refuses '"ready":false' compose exec -T node-1 roost-ready
  eventually refuses '503' compose exec -T balancer roost-ready
}

come_back_at_other_addresses() {
  compose down
  echo ROOST_SUBNET=10.76.0 >>.env
  compose up --wait
  prints '"10.76.0.12"' inspect node-2 '{{json .NetworkSettings.Networks}}' >/dev/null
  assert_devices_send
}

served_serial() {
  openssl s_client -connect localhost:443 </dev/null 2>/dev/null | openssl x509 -noout -serial
}

serves_another_certificate() { # serial
  local serial
  serial=$(served_serial) && [ "$serial" != "$1" ]
}

renew_certificates() {
  local serial
  serial=$(served_serial)
  prints renewed run_service setup renew
  eventually serves_another_certificate "$serial"
  may_stop 1 5m
  compose up --no-deps --force-recreate --wait node-1
  roost cluster status --wait
  assert_devices_send
}

find_every_message() {
  kill "${devices[@]}"
  eventually has_all_events read_events
  roost cluster verify
  compose run --rm -T --entrypoint tar roost -c pki >pki.tar
  prints pki/ca-key.pem tar -tf pki.tar
  roost backup hub.backup
  # shellcheck disable=SC2094 # the first file is in the container
  compose run --rm -T --entrypoint cat roost hub.backup >hub.backup
  prints 'is whole' "$binary" backup verify hub.backup
}

refuse_mistakes() {
  ROOST_HUB=other.example.com refuses 'was created as localhost' run_service setup
  compose down
  podman volume rm roost-cluster_operator
  refuses 'has no CA' run_service setup
  compose down --volumes
  ROOST_HUB='a b' refuses 'invalid value' run_service setup
}

start_with_another_name() {
  ip link add lan up type veth peer name switch
  ip link set switch up
  ip address add 10.0.0.1/24 dev lan
  printf '%s\n' ROOST_HUB=hub.example.com ROOST_PUBLISH=10.0.0.1 >>.env
  compose up --wait
  prints 'HostName=hub.example.com;' roost device create lamp-1
  prints '^https://hub.example.com:8600/' roost dashboard
  compose cp node-1:/etc/roost/keys/ca.pem .
  fetch --resolve hub.example.com:443:10.0.0.1 https://hub.example.com/readyz
  compose down --volumes
}

# "One node on each machine", for a cluster of one.
hold_a_floating_ip() {
  local -x ROOST_CONNECTION_STRING ROOST_CA=ca.pem
  cd "$work/checkout"
  quietly podman build --format docker --file node/package/container/Containerfile --tag localhost/roost-node \
    --build-arg "BASE=$base_image" --build-arg "VERSION=$version" .
  mkdir "$work/etc"
  cd "$work/etc"
  ROOST_CONNECTION_STRING=$("$binary" pki init --pki . --hub 10.0.0.1 | grep -o 'HostName=.*=iothubowner;.*')
  "$binary" pki issue node --pki . --id 1
  "$binary" pki issue server --pki . --ip 10.0.0.1 --ip 10.0.0.61
  "$binary" config example |
    sed '/{ id = [23],/d; /^aliases/d; s/^name = "hub.example.com"/name = "10.0.0.1"/
      s|^# networks = .*|networks = ["10.0.0.48/28"]|' >node.toml
  chown 10001 node-1-key.pem server-key.pem policies.toml
  sysctl -w net.ipv4.conf.lan.arp_ignore=1 net.ipv4.conf.lan.arp_announce=2
  podman run --detach --name roost-addresses --network host --pid host --read-only --no-healthcheck --restart always \
    --user 0:10001 --cap-drop ALL --cap-add NET_ADMIN,NET_RAW \
    --volume "$PWD/node.toml:/etc/roost/node.toml:ro" \
    --volume roost-addresses:/run/roost-addresses localhost/roost-node addresses
  podman run --detach --name roost --network host --read-only --stop-timeout 30 --restart always \
    --cap-drop ALL --cap-add NET_BIND_SERVICE --security-opt no-new-privileges \
    --volume "$PWD:/etc/roost:ro" --volume roost:/var/lib/roost \
    --volume roost-addresses:/run/roost-addresses localhost/roost-node
  eventually podman healthcheck run roost
  prints 'holds it' "$binary" hub address add 10.0.0.1 10.0.0.61
  fetch https://10.0.0.61/readyz
  podman stop roost roost-addresses
  prints '^0$' podman wait roost
}

# "In a container" of docs/guides/testing.md.
start_development_image() {
  cd "$work/checkout"
  podman tag "$base_image" docker.io/library/debian:12-slim
  quietly compose up --build --wait
  compose cp hub:/data/ca.pem .
  fetch https://localhost/readyz
  prints enabled compose exec -T hub roost device list
  compose down --volumes
}

report_failure() {
  local container
  [ "$1" -ne 0 ] || return 0
  for container in $(podman ps --all --format '{{.Names}}'); do
    echo "--- $container"
    podman logs --tail 20 "$container"
  done
  [ ! -f "$work/device.log" ] || tail "$work/device.log"
  fail "${step//_/ }"
}

if [ $$ -eq 1 ] && [ "${1:-}" = --isolated ]; then
  trap 'report_failure $?' EXIT
  run_steps start_engine start_service import_base_image refuse_to_guess_the_release start_cluster check_confinement \
    open_dashboard start_device upgrade_under_load kill_each_node restart_a_crashed_node \
    stop_gracefully_until_the_quorum_is_lost come_back_at_other_addresses renew_certificates find_every_message \
    refuse_mistakes start_with_another_name hold_a_floating_ip start_development_image
  exit
fi

[ $# -eq 1 ] || [ $# -eq 2 ] || fail "usage: scripts/test-containers.sh BINARY [OLD_BINARY]"
[ "$(id -u)" -eq 0 ] || fail "containers need root"
binary=$(realpath -e "$1")
old_binary=$(realpath -e "${2:-$1}")
version=$("$binary" --version | cut -d ' ' -f 2)
python=$("$scripts/python-env.sh")
started=$EPOCHSECONDS
work=$(mktemp -d)
export binary version python started work
trap 'remove_control_groups; rm -rf --one-file-system "$work"' EXIT
trap 'exit 130' INT TERM

run_steps install_tools bootstrap_debian install_engine install_compose download_packages copy_checkout
isolated "$0" --isolated
printf '\n=== passed in %d s\n' $((EPOCHSECONDS - started))
