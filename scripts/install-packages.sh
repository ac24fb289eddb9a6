#!/usr/bin/env bash
# Installs Debian packages, as root, without starting or enabling their services. Tests start their own servers.
# The services of packages that were already installed are left alone.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin

policy=/usr/sbin/policy-rc.d
# The packages being installed. The file outlives a killed run, so that the next one can finish its cleanup.
added=/var/lib/misc/roost-added-packages

clean_up() {
  { xargs -r dpkg-query --listfiles <"$added" 2>/dev/null || true; } | while read -r file; do
    case $file in
      # Shared by the whole system, and started on demand.
      */dbus*) ;;
      */systemd/system/*/* | *@.service) ;;
      */systemd/system/*.service | */systemd/system/*.socket | */systemd/system/*.timer)
        # The links that enable a unit. systemctl may be absent, as in an image that gets systemd later.
        find /etc/systemd/system -type l -lname "*/${file##*/}" -delete
        ;;
      /etc/init.d/*) update-rc.d "${file##*/}" disable >/dev/null 2>&1 || true ;;
    esac
  done
  [ ! -d /run/systemd/system ] || systemctl daemon-reload
  rm -f "$policy" "$added"
  [ ! -e "$policy.before-roost" ] || mv "$policy.before-roost" "$policy"
}

[ ! -f "$added" ] || clean_up
[ $# -gt 0 ] || exit 0
install=(apt-get install -y -q --no-install-recommends --no-upgrade "$@")
apt-get update -q
# In the simulation, an upgraded package has its old version in brackets after its name.
packages=$("${install[@]}" --simulate | awk '$1 == "Inst" && $3 !~ /^\[/ { print $2 }')

# apt inherits the ignored signals, so that dpkg cannot enable a service after the cleanup.
trap '' HUP TERM
trap 'exit 130' INT
[ ! -e "$policy" ] || mv "$policy" "$policy.before-roost"
echo "$packages" >"$added"
trap clean_up EXIT
# Status 101 forbids a package's scripts to start a service.
printf '#!/bin/sh\nexit 101\n' >"$policy"
chmod 755 "$policy"
DEBIAN_FRONTEND=noninteractive "${install[@]}"
