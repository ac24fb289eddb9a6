"""Follows operations/backup.md and reference/backup.md on a cluster of one node.

Usage: backup_guides.py installed HOME LAUNCHER...    as root, on a machine with the package and systemd
       backup_guides.py local ROOST FOLDER ADDRESS    as any user

On an installed machine every command runs as written, except for the placeholders in `PLACEHOLDERS` and the blocks in
`NOT_RUN`. A local run also moves /etc and /var into FOLDER, gives the trial the address after ADDRESS, and replaces the
commands in `WITHOUT_SYSTEMD`.
"""

import contextlib
import ipaddress
import re
import shutil
import sys
from pathlib import Path

from guides import ROOT, Expect, Shell, commands, follow, skipped_blocks

PAGES = ["docs/operations/backup.md", "docs/reference/backup.md"]

# The first line of each block that is marked `no_run`.
NOT_RUN = []

PLACEHOLDERS = {
    "age1…": "$RECIPIENT",
    "2026-12-30T14:23:22.858Z": "$TIME",
    "2026-12-30 14:23:23.200": "$CHANGE",
}

START_NODE = "systemctl enable --now roost"
STOP_NODE = "systemctl stop roost"
START_FOLLOWER = "systemctl enable --now roost-backup@archive"
STOP_FOLLOWER = "systemctl disable --now roost-backup@archive"
WITHOUT_SYSTEMD = {
    START_NODE: "roost node --config /etc/roost/node.toml & node=$!",
    STOP_NODE: "kill $node; wait $node || true",
    START_FOLLOWER: """mkdir -p /var/lib/roost-backup/archive
        (set -a; . /etc/roost/backup-archive.env; exec roost backup /var/lib/roost-backup/archive --follow $OPTIONS) &
        follower=$!""",
    STOP_FOLLOWER: "kill $follower; wait $follower || true",
}

NODE_CONFIG = """
[cluster]
node_id = 1
listen = "{address}:7600"
peers = [{{ id = 1, address = "{address}:7600" }}]
certificates = {{ ca = "ca.pem", certificate = "node-1.pem", key = "node-1-key.pem" }}
[storage]
dir = "/var/lib/roost"
[hub]
name = "hub.example.com"
aliases = ["{address}"]
replication = 1
policies_file = "policies.toml"
[tls]
certificate = "server.pem"
key = "server-key.pem"
[mqtt]
listen = ["{address}:8883"]
[amqp]
listen = ["{address}:5671"]
[https]
listen = ["{address}:443"]
"""

LOSE_CLUSTER = (STOP_NODE, "find /var/lib/roost -mindepth 1 -delete")
CREATE_HUB = (
    START_NODE,
    "roost cluster status",
    *(f"roost device create {device}" for device in ("lamp-1", "lamp-2", "thermostat-1", "valve-1")),
    """roost twin update thermostat-1 --desired '{"interval": 60}'""",
)
STOP_TRIAL = '[ -z "$trial" ] || { kill $trial; wait $trial; trial=; }'
TRIAL = Expect("This is a trial", background=True)
HAS_OLD_TWIN = """roost twin show thermostat-1 | grep '"interval": 60\\b'"""
RECIPIENT = Expect(r"(?P<RECIPIENT>age1\w+)")

# Every section that has commands, by its heading and in the order in which they run.
EXPECTED = {
    "Taking a backup": {"backup key": RECIPIENT, "verify": Expect(r"devices +4\b")},
    "Trying a backup": {"--trial": TRIAL, "device list": Expect("lamp-1", before=("trial=$!",))},
    "Restoring single devices": {
        "--device": Expect("restored lamp-1, lamp-2", before=(STOP_TRIAL, "roost device delete lamp-1")),
    },
    "Restoring a hub": {
        "--config": Expect(r"restored into .*devices +4\b", before=LOSE_CLUSTER),
        "cluster status": Expect(repeat=True),
    },
    "Restoring a hub into a running cluster": {
        "cluster key": Expect(before=("roost device show lamp-1",)),
        # The hub's name has no DNS record.
        "--cluster": Expect(
            r"restored into the cluster.*copy\.example\.com", before=("sed -i s/hub.example.com/$ADDRESS/ cluster.key",)
        ),
    },
    "Restoring several hubs": {
        "second.backup": Expect(
            r"hub +hub\.example\.com.*hub +copy\.example\.com.*new cluster key",
            before=(
                'roost backup second.backup --via $ADDRESS --connection-string "${OWNER/hub.example/copy.example}"',
                *LOSE_CLUSTER,
            ),
        ),
    },
    "Continuous backup": {
        "backup key": Expect(RECIPIENT.prints, before=(LOSE_CLUSTER[1], *CREATE_HUB)),
        "backup list": Expect("restorable", repeat=True),
    },
    "Finding the time": {
        "backup list": Expect(
            before=(
                "TIME=$(date -u +%FT%T.%3NZ)",
                """roost job create typo --where '*' --desired '{"interval": 6000}' --wait""",
                "roost device delete valve-1",
                "roost restore $ARCHIVE --key archive.key --at latest --list devices >listed && ! grep valve-1 listed",
            )
        ),
        "--trial": TRIAL,
        "twin show": Expect(r'"interval": 60\b', before=("trial=$!",)),
    },
    "Going back to that time": {
        "--device": Expect("restored thermostat-1", before=(STOP_TRIAL,)),
        "--before-job": Expect("update lamp-1: desired", before=(HAS_OLD_TWIN,)),
        "roost events": Expect(r"(?P<CHANGE>\S+ \S+)  Information.*valve-1"),
        "--before-change": Expect("create valve-1"),
    },
    "Save a time as a backup": {},
    "From an archive": {"--config": Expect(r"restored into .*devices +4\b", before=(STOP_FOLLOWER, *LOSE_CLUSTER))},
    "Turn it off": {
        "disable": Expect(
            before=(HAS_OLD_TWIN, "roost device show valve-1", START_FOLLOWER, "roost backup slot list | grep archive")
        ),
    },
}


def texts():
    """Returns the heading and text of each section that has commands, in the order of `EXPECTED`."""
    text = "".join((ROOT / page).read_text() for page in PAGES)
    assert skipped_blocks(text) == NOT_RUN, skipped_blocks(text)
    _, *parts = re.split(r"^#+ (.*)\n", text, flags=re.MULTILINE)
    sections = [(heading, body) for heading, body in zip(parts[::2], parts[1::2], strict=True) if any(commands(body))]
    headings = [heading for heading, _ in sections]
    assert sorted(headings) == sorted(EXPECTED), headings
    return sorted(sections, key=lambda section: list(EXPECTED).index(section[0]))


def fill_in(command):
    for placeholder, value in PLACEHOLDERS.items():
        command = command.replace(placeholder, value)
    # A trial runs in the background, and `$!` must be its process.
    return f"exec {command}" if "--trial" in command else command


def install_node(shell, address, adapt):
    """Does what install.md says, for one node. The owner of the data folder gets the keys."""
    for command in [
        "roost pki init --pki pki --hub hub.example.com >pki.txt",
        "roost pki issue node --pki pki --id 1",
        f"roost pki issue server --pki pki --dns hub.example.com --dns copy.example.com --ip {address}",
        "mkdir -p /etc/roost /var/lib/roost",
        "install -m 600 -o $(stat -c %u /var/lib/roost) pki/{ca,node-1,node-1-key,server,server-key}.pem /etc/roost",
        "install -m 600 -o $(stat -c %u /var/lib/roost) pki/policies.toml /etc/roost",
        f"cat >/etc/roost/node.toml <<END{NODE_CONFIG.format(address=address)}END",
        f"""ADDRESS={address} OWNER=$(grep -o -m 1 "HostName=.*=iothubowner;[^' ]*" pki.txt)""",
        "export ROOST_CONNECTION_STRING=${OWNER/hub.example.com/$ADDRESS} ROOST_CA=$PWD/pki/ca.pem",
    ]:
        shell.check(adapt(command), Expect())
    for command in CREATE_HUB:
        shell.check(adapt(command), Expect(repeat=True))


def run(shell, address, adapt):
    with contextlib.closing(shell):
        # The trial's node has its own process group, so only the trial can stop it.
        shell.run(f"trap '{STOP_TRIAL}; kill -KILL -- -$$' EXIT")
        try:
            install_node(shell, address, adapt)
            follow(shell, texts(), EXPECTED, adapt)
        finally:
            shell.run(STOP_TRIAL)
    print(f"blocks that were not run: {NOT_RUN}")


def run_locally(binary, folder, address):
    folder = Path(folder).resolve()
    shutil.rmtree(folder, ignore_errors=True)
    (folder / "bin").mkdir(parents=True)
    (folder / "bin/roost").symlink_to(Path(binary).resolve())
    trial_address = ipaddress.ip_address(address) + 1

    def adapt(command):
        if command.startswith("systemctl"):
            command = WITHOUT_SYSTEMD[command]
        command = command.replace("--trial trial", f"--trial trial --first-address {trial_address}")
        return fill_in(re.sub(r"(?<![\w.])/(etc|var)/", rf"{folder}/\1/", command))

    shell = Shell(folder)
    shell.run("PATH=~/bin:$PATH")
    run(shell, address, adapt)
    print(f"commands that were replaced: {list(WITHOUT_SYSTEMD)}")


def main():
    match sys.argv[1:]:
        case ["local", binary, folder, address]:
            run_locally(binary, folder, address)
        case ["installed", home, *launcher]:
            run(Shell(Path(home), launcher), "127.0.0.2", fill_in)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
