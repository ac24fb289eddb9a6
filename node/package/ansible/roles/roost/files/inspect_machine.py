"""Prints as JSON what the plan needs to know about this machine, and changes nothing.

Runs as root on each host, with Python 3.10 or newer. The only argument is the request, as JSON.
"""

import hashlib
import json
import os
import re
import shutil
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

BINARY = "/usr/bin/roost"
ETC = Path("/etc/roost")
CONNECT_TIMEOUT_SECONDS = 2


def output(*command: str) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8-sig", errors="replace") if path.is_file() else ""


def unit(name: str) -> dict[str, Any]:
    shown = output("systemctl", "show", "--property=ActiveState,MainPID,ExecStart,UnitFileState", name)
    values = dict(line.split("=", 1) for line in shown.splitlines())
    pid = int(values.get("MainPID", 0))
    executable = f"/proc/{pid}/exe"
    try:
        is_outdated = not os.path.exists(BINARY) or not os.path.samefile(executable, BINARY)
        release = output(executable, "--version").rpartition(" ")[2]
    except OSError:
        is_outdated, release = False, ""
    program = re.search(r"path=(\S+)", values.get("ExecStart", ""))
    return {
        "is_running": values.get("ActiveState") == "active" and bool(release),
        "is_outdated": is_outdated,
        "file_state": values.get("UnitFileState", ""),
        "pid": pid,
        "program": program[1] if program else "",
        "release": release,
    }


def units() -> dict[str, Any]:
    listed = output("systemctl", "list-units", "--plain", "--no-legend", "roost-backup@*")
    backups = [line.split()[0].removesuffix(".service") for line in listed.splitlines()]
    return {name: unit(name) for name in ["roost", "roost-addresses", *backups]}


def data(request: dict[str, Any]) -> dict[str, Any]:
    """Describes the configured data folder if it has data, or else the one that the inventory names."""
    folders = [(request["data"], request["files"])]
    if os.path.exists(BINARY):
        printed = output(BINARY, "config", "print", "--config", str(ETC / "node.toml"))
        found = dict(re.findall(r"""^\[(storage|files)\]\ndir = ["'](.*)["']$""", printed, re.MULTILINE))
        if "storage" in found:
            folders.insert(0, (found["storage"], found.get("files", "")))
    for storage, files in folders:
        if Path(storage, "state").is_dir():
            owners = "".join(read(owner) for owner in sorted(Path(files or f"{storage}/files").glob("*/owner")))
            owner = re.search(r"cluster (\w+)\s+hub \d+\s+node (\d+)", owners)
            return {"data": storage, "cluster": owner[1] if owner else "", "node": int(owner[2]) if owner else 0}
    return {"data": "", "cluster": "", "node": 0}


def listeners() -> list[tuple[str, str, int]]:
    """Returns the address, program and process id of each listening TCP socket."""
    found = []
    for line in output("ss", "--no-header", "--listening", "--tcp", "--numeric", "--processes").splitlines():
        process = re.search(r'\("(.*?)",pid=(\d+)', line)
        found.append((line.split()[3], process[1] if process else "the kernel", int(process[2]) if process else -1))
    return found


def answers(host: str) -> bool:
    """Returns whether a host accepts or refuses a connection to the nodes' port. A firewall lets it do neither."""
    try:
        socket.create_connection((host, 7600), CONNECT_TIMEOUT_SECONDS).close()
    except OSError as error:
        return isinstance(error, ConnectionRefusedError)
    return True


def resolves(name: str) -> bool:
    try:
        return bool(socket.getaddrinfo(name, None))
    except (OSError, UnicodeError):
        return False


def inspect(request: dict[str, Any]) -> dict[str, Any]:
    if not os.path.isdir("/run/systemd/system") or not shutil.which("dpkg") or not shutil.which("ss"):
        sys.exit("the role needs Debian or Ubuntu, with systemd and the package iproute2")
    floating_ips = request["floating_ips"]
    hosts = request["nodes"] + (floating_ips.split(",") if isinstance(floating_ips, str) else floating_ips)
    with ThreadPoolExecutor(32) as pool:
        answering = [host for host, answered in zip(hosts, pool.map(answers, hosts), strict=True) if answered]
    state, _, version = output("dpkg-query", "--show", "-f", "${db:Status-Status} ${Version}", "roost").partition(" ")
    interfaces = json.loads(output("ip", "-json", "address"))
    files = [*ETC.glob("*.pem"), *ETC.glob("*.env"), Path("/etc/roost-ca.pem")]
    backups = {path.name: read(path) for path in ETC.glob("backup-*.env")}
    return {
        **data(request),
        "architecture": output("dpkg", "--print-architecture"),
        "package_state": state,
        "version": version if state == "installed" else "",
        "units": units(),
        "is_restart_pending": os.path.exists(request["restart_marker"]),
        "config": read(ETC / "node.toml"),
        "ca": read(ETC / "ca.pem"),
        "digests": {path.name: hashlib.sha256(path.read_bytes()).hexdigest() for path in files if path.is_file()},
        "backup_comments": {name: re.findall(r"^#.*", text, re.MULTILINE) for name, text in backups.items()},
        "backup_recipients": re.findall(r"--encrypt-to (age1\w+)", "".join(backups.values())),
        "interfaces": [f"{a['local']}/{a['prefixlen']}" for interface in interfaces for a in interface["addr_info"]],
        "listeners": listeners(),
        "answering": answering,
        "resolves_hub": resolves(request["hub"]),
    }


if __name__ == "__main__":
    print(json.dumps(inspect(json.loads(sys.argv[1]))))
