#!/usr/bin/env bash
# Installs Debian packages, as root, without starting or enabling their services. Tests start their own servers.
# The services of packages that were already installed are left alone.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin

policy=/usr/sbin/policy-rc.d
# Outlives a killed run, so that the next one can finish its cleanup.
before=/var/lib/misc/roost-packages-before

installed() {
  dpkg-query --show --showformat '${db:Status-Status} ${binary:Package}\n' |
    awk '$1 != "not-installed" && $1 != "config-files" { print $2 }' | sort
}

clean_up() {
  installed | comm -13 "$before" - | xargs -r dpkg-query --listfiles | while read -r file; do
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
  rm -f "$policy" "$before"
  [ ! -e "$policy.before-roost" ] || mv "$policy.before-roost" "$policy"
}

if [ ! -f "$before" ]; then
  [ ! -e "$policy" ] || mv "$policy" "$policy.before-roost"
  installed >"$before"
fi
trap clean_up EXIT
# Status 101 forbids a package's scripts to start a service.
printf '#!/bin/sh\nexit 101\n' >"$policy"
chmod 755 "$policy"
apt-get update -q
DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends --no-upgrade "$@"
