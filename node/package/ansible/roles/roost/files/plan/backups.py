"""The continuous backups of the hosts in the group roost_backup."""

import hashlib
import re
import shlex
from typing import Any

from inventory import HEADER, Host, Inventory, url_host
from pki import Pki, digest
from report import Report

PUBLIC_KEY = re.compile(r"age1[a-z0-9]{58}")


def public_key(pki: Pki) -> str:
    """Returns the archive's public key. It has its own file, so that the secret key can be kept elsewhere."""
    found = PUBLIC_KEY.search(pki.read("archive.pub") + pki.read("archive.key"))
    return found[0] if found else ""


def commands(hosts: list[Host], pki: Pki, report: Report) -> list[list[str]]:
    """Returns the arguments of the command that creates the archive's key, if one is needed."""
    hosts = [host for host in hosts if host.is_backup and not host.variables["roost_backup_recipients"]]
    if not hosts or public_key(pki):
        return []
    for host in hosts:
        for key in host.machine.backup_recipients:
            report.refuse(
                f"{host.name}: the archive is encrypted to {key}, but {pki.folder} has neither archive.key nor "
                "archive.pub; restore one, or set roost_backup_recipients"
            )
    report.changes.append(f"create the archive's key, {pki.folder}/archive.key")
    return [["backup", "key", str(pki.folder / "archive.key")]]


def environment(host: Host, inventory: Inventory, pki: Pki, report: Report) -> str:
    options = list(host.variables["roost_backup_options"])
    if not any(option.startswith("--via") for option in options):
        if inventory.floating_ips and not inventory.has_two_sites:
            options += ["--via", url_host(inventory.floating_ips[0])]
        elif not host.machine.resolves_hub:
            report.refuse(
                f"{host.name}: {inventory.hub} does not resolve there, and the continuous backup needs an address "
                "that outlives a node; add the name to DNS"
                + ("" if inventory.has_two_sites else ", or set roost_floating_ips")
            )
    for key in host.variables["roost_backup_recipients"]:
        if not PUBLIC_KEY.fullmatch(key):
            report.refuse(f"{host.name}: roost_backup_recipients takes public keys, which start with age1")
    for key in host.variables["roost_backup_recipients"] or [public_key(pki)]:
        options += ["--encrypt-to", key]
    own = {
        "ROOST_CONNECTION_STRING": pki.owner,
        "ROOST_CA": "/etc/roost-ca.pem",
        "OPTIONS": shlex.join(options),
    }
    extra = host.variables["roost_backup_environment"]
    for name in sorted(extra.keys() & {"OPTIONS", "SLOT"}):
        report.refuse(f"{host.name}: {name} comes from roost_backup_options and roost_backup_name")
    lines = [name + "=" + quote(str(value)) for name, value in (own | extra).items()]
    return "\n".join([HEADER, *lines, ""])


def quote(text: str) -> str:
    """Quotes a value for a unit's EnvironmentFile."""
    return '"' + re.sub(r'["\\$`]', r"\\\g<0>", text) + '"'


def plan(host: Host, inventory: Inventory, pki: Pki, report: Report) -> dict[str, Any]:
    name = host.variables["roost_backup_name"]
    file, unit = f"backup-{name}.env", f"roost-backup@{name}"
    if not re.fullmatch(r"[A-Za-z0-9_-]+", name):
        report.refuse(f"{host.name}: roost_backup_name may have only letters, digits, - and _")
    if HEADER not in host.machine.backup_comments.get(file, [HEADER]):
        report.refuse(
            f"{host.name}: /etc/roost/{file} was written by hand; copy its settings to the variables "
            "roost_backup_*, and delete it"
        )
    text = environment(host, inventory, pki, report)
    digests = {file: hashlib.sha256(text.encode()).hexdigest(), "roost-ca.pem": digest(pki.server_ca)}
    is_running = host.machine.unit(unit).is_running
    is_outdated = any(host.machine.digests.get(path) != value for path, value in digests.items())
    if is_outdated or not is_running:
        report.changes.append(f"{host.name}: {'restart' if is_running else 'start'} {unit}")
    return {"unit": unit, "ca": str(pki.server_ca), "environment": text, "is_outdated": is_outdated}
