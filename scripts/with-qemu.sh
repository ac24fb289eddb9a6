#!/usr/bin/env bash
# Runs a command that can start arm64 programs, in namespaces of its own: with-qemu.sh COMMAND...
#
# It needs Linux 6.7, which gives each user namespace its own binfmt_misc, so that nothing changes on the machine.
set -euo pipefail
[ $$ -eq 1 ] || exec unshare --user --map-root-user --mount --net --pid --fork --kill-child --mount-proc "$0" "$@"

ip link set lo up
mount -t binfmt_misc binfmt_misc /proc/sys/fs/binfmt_misc
# Matches the field e_machine of an ELF header.
printf '%s\n' ':aarch64:M:18:\xb7\x00::/usr/bin/qemu-aarch64:F' >/proc/sys/fs/binfmt_misc/register
QEMU_LD_PREFIX=/usr/aarch64-linux-gnu "$@"
