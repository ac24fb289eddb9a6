#!/bin/sh
# Deletes the development cluster in a folder and keeps all other files, as node/cli/src/dev/ownership.rs does.
set -eu
data=$1
[ -e "$data" ] || exit 0
if ! grep -qs '^# Made by .roost dev.' "$data/dev.toml"; then
    echo "$data was not made by roost dev" >&2
    exit 1
fi
owned='node-[0-9]+(\.toml|\.log|\.pem|-key\.pem)?|(ca|server|server-rsa)(-key)?\.pem|policies\.toml|dev\.json|routed'
for path in "$data"/*; do
    name=${path##*/}
    if printf %s "$name" | grep -Eqxz "($owned)(\.new)?" && ! grep -Fqsx "$name" "$data/dev.keep"; then
        rm -rf -- "$path"
    fi
done
rm -f -- "$data/dev.toml" "$data/dev.keep"
if rmdir -- "$data" 2>/dev/null; then
    echo "deleted $data"
else
    echo "deleted the cluster in $data, and kept the other files"
fi
