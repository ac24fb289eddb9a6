"""The package, and the rules for installing it beside or over other releases."""

import io
import lzma
import re
import shutil
import tarfile
from dataclasses import dataclass
from pathlib import Path

from inventory import Inventory
from report import Report

from cluster import Cluster

# The oldest release that runs beside this one.
PREVIOUS_RELEASE = "0.7"


@dataclass
class Package:
    path: Path
    version: str


def order(version: str) -> tuple[int, ...]:
    """Returns a key that sorts versions. It starts with the major and minor number, which determine the level."""
    release, tilde, _ = version.partition("~")
    numbers = [int(number) for number in re.findall(r"\d+", release)]
    return (*numbers[:3], 0 if tilde else 1, *numbers[3:]) if numbers else ()


def control_fields(path: Path) -> dict[str, str]:
    """Reads a Debian package, which is an ar archive, without dpkg: the control machine need not have it."""
    archive = io.BytesIO(path.read_bytes())
    if archive.read(8) != b"!<arch>\n":
        raise ValueError("it is not a Debian package")
    parts = {}
    while header := archive.read(60):
        size = int(header[48:58])
        parts[header[:16].split(b".")[0]] = part = archive.read(size)
        archive.read(size % 2)
        if len(part) < size:
            raise ValueError("it is truncated")
    with tarfile.open(fileobj=io.BytesIO(parts[b"control"])) as control:
        text = (control.extractfile("./control") or io.BytesIO()).read().decode()
    return dict(re.findall(r"^(\S+): (.*)$", text, re.MULTILINE))


def read_package(inventory: Inventory, report: Report) -> Package:
    path = inventory.path("roost_package")
    try:
        fields = control_fields(path)
    except (OSError, ValueError, KeyError, tarfile.TarError, lzma.LZMAError) as error:
        report.stop(f"roost_package: cannot read {path}: {error.strerror if isinstance(error, OSError) else error}")
    if fields["Package"] != "roost":
        report.stop(f"roost_package: {path} is the package {fields['Package']}, not roost")
    for host in inventory.hosts:
        if host.machine.architecture != fields["Architecture"]:
            report.refuse(f"{host.name} is {host.machine.architecture}, and the package {fields['Architecture']}")
    if not shutil.which(inventory.command):
        report.stop(f"the control machine has no `{inventory.command}`; install the package, or set roost_command")
    own = inventory.roost("--version").stdout.strip()
    if order(own)[:2] < order(fields["Version"])[:2]:
        report.refuse(f"the control machine has {own}; install the package {fields['Version']} on it first")
    return Package(path, fields["Version"])


def check_releases(inventory: Inventory, package: Package, cluster: Cluster, report: Report) -> None:
    if inventory.operation == "upgrade":
        check_upgrade(inventory, package, cluster, report)
    elif inventory.operation != "rehearse":
        check_same_release(inventory, package, report)
    check_floor(inventory, package, report)


def check_floor(inventory: Inventory, package: Package, report: Report) -> None:
    floor = order(PREVIOUS_RELEASE)[:2]
    if order(package.version) < floor:
        report.refuse(f"roost_package is {package.version}; use the playbooks that came with that package")
    for host in inventory.hosts:
        if host.is_running and order(release := host.machine.unit().release) < floor:
            report.refuse(
                f"{host.name} runs {release}, which cannot run beside {package.version}; first upgrade to "
                f"{PREVIOUS_RELEASE} with that release's playbooks, or take a backup and stop all nodes"
            )


def check_same_release(inventory: Inventory, package: Package, report: Report) -> None:
    for host in inventory.hosts:
        installed = host.machine.version
        if installed not in ("", package.version) and (host.machine.data or order(installed) > order(package.version)):
            report.refuse(
                f"{host.name} has the package {installed}, but roost_package is {package.version}; "
                "only upgrade.yml changes the release"
            )
        elif host.is_running and host.machine.unit().is_outdated:
            report.refuse(f"{host.name} still runs its former release; complete the upgrade with upgrade.yml")


def check_upgrade(inventory: Inventory, package: Package, cluster: Cluster, report: Report) -> None:
    for node in inventory.nodes:
        if not node.machine.config:
            report.refuse(f"{node.name} has no /etc/roost/node.toml; run install.yml first")
    newer = [host for host in inventory.hosts if order(host.machine.version) > order(package.version)]
    # A node whose newest level is the cluster's marks the oldest release that can read the data.
    required = [
        member["release"]
        for member in cluster.members.values()
        if member.get("release") and member.get("newestLevel") == cluster.status.get("level")
    ]
    if required and order(package.version)[:2] < order(oldest := min(required, key=order))[:2]:
        report.refuse(f"the cluster works at the level of {oldest}, so {package.version} cannot read its data")
    elif newer and not inventory.variables["roost_allow_downgrade"]:
        report.refuse(
            f"{newer[0].name} has the package {newer[0].machine.version}, which is newer than {package.version}; "
            "to roll back, add -e roost_allow_downgrade=true"
        )
    # Stopped nodes are upgraded and started first, which may be the cure.
    if all(node.is_running for node in inventory.nodes) and not inventory.variables["roost_allow_downtime"]:
        for problem in cluster.lasting_problems():
            report.refuse(f"the cluster is not healthy{inventory.at_site}: {problem}")
