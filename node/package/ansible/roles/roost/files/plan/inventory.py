"""The hosts: what the inventory asks for, and what their inspection has found."""

import difflib
import ipaddress
import json
import os
import re
import socket
import subprocess
import tomllib
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from report import Report

Address = ipaddress.IPv4Address | ipaddress.IPv6Address

# The first line of the files that the role writes.
HEADER = "# Written by Ansible. Change the inventory instead of this file."
# The variables in which hosts may differ.
HOST_VARIABLES = re.compile(r"roost_(node_id|address|via|standby_via|dashboard|settings|backup_.*)")
# The variables that only one playbook uses.
PLAYBOOK_VARIABLES = {
    "roost_replaces": "replace-node",
    "roost_finish_upgrade": "upgrade",
    "roost_discard_site": "install",
}
# The group of each site's nodes.
SITES = {"first": "roost", "second": "roost_second_site"}
HOST_NAME = re.compile(r"[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*", re.IGNORECASE)


@dataclass
class Unit:
    is_running: bool = False
    # Whether it runs another binary than the installed one.
    is_outdated: bool = False
    file_state: str = ""
    pid: int = 0
    program: str = ""
    release: str = ""


@dataclass
class Machine:
    """The output of inspect_machine.py. What a machine does not have is empty or zero."""

    data: str
    cluster: str
    node: int
    architecture: str
    package_state: str
    version: str
    units: dict[str, dict[str, Any]]
    is_restart_pending: bool
    config: str
    ca: str
    digests: dict[str, str]
    backup_comments: dict[str, list[str]]
    backup_recipients: list[str]
    interfaces: list[str]
    listeners: list[tuple[str, str, int]]
    answering: list[str]
    resolves_hub: bool

    def unit(self, name: str = "roost") -> Unit:
        return Unit(**self.units.get(name, {}))


class Host:
    def __init__(self, entry: dict[str, Any], variables: dict[str, Any], machine: Machine, report: Report) -> None:
        self.name: str = entry["name"]
        self.sites = [site for site, group in SITES.items() if group in entry["groups"]]
        self.is_node = bool(self.sites)
        self.is_backup = "roost_backup" in entry["groups"]
        self.variables = variables
        self.machine = machine
        self.id: int = variables.get("roost_node_id", 0)
        self.is_running = machine.unit().is_running
        self.was_configured_by_hand = bool(machine.config) and not machine.config.startswith(HEADER)
        before, clock, after = map(float, entry["clock"].split())
        # The least offset that the reading proves.
        self.clock_offset = clock - min(max(clock, before), after)
        self.address: Address = ipaddress.IPv4Address(0)
        self.old_settings: dict[str, Any] = {}
        if not self.is_node:
            return
        if len(self.sites) > 1:
            report.stop(f"{self.name} is in both roost and roost_second_site, but a node belongs to one site")
        if self.id < 1:
            report.refuse(f"{self.name}: roost_node_id must be set, to 1 or more")
        try:
            found = socket.getaddrinfo(variables["roost_address"], None)
            self.address = ipaddress.ip_address(min(found, key=lambda result: result[0])[4][0])
        except (OSError, UnicodeError):
            report.refuse(f"{self.name}: {variables['roost_address']} does not resolve; set roost_address")
        try:
            self.old_settings = tomllib.loads(machine.config)
        except tomllib.TOMLDecodeError as error:
            report.refuse(f"{self.name}: /etc/roost/node.toml is invalid; correct or delete it: {error}")
        for settings in self.old_settings, variables["roost_settings"]:
            otlp = settings.get("otlp")
            if isinstance(otlp, dict) and (headers := otlp.get("headers")):
                report.secrets += map(str, headers.values() if isinstance(headers, dict) else [headers])

    @property
    def via(self) -> str:
        return str(self.variables.get("roost_via") or url_host(self.address))

    @property
    def standby_via(self) -> str:
        via = str(self.variables.get("roost_standby_via") or url_host(self.address))
        return via if re.search(r":\d+$", via) else f"{via}:443"


class Inventory:
    """The hosts of one site."""

    def __init__(self, site: str, hosts: list[Host], folder: Path, has_two_sites: bool, report: Report) -> None:
        self.site = site
        self.hosts = hosts
        self.folder = folder
        self.has_two_sites = has_two_sites
        # For the end of a message.
        self.at_site = f" at the {site} site" if has_two_sites else ""
        self.nodes = [host for host in self.hosts if host.is_node]
        self.variables = self.nodes[0].variables
        self.operation: str = self.variables["roost_operation"]
        self.hub: str = self.variables["roost_hub"].lower()
        self.aliases = [alias.lower() for alias in self.variables["roost_aliases"]]
        command = self.variables["roost_command"]
        self.command = str(self.path("roost_command")) if "/" in command else command
        try:
            self.floating_ips = [ipaddress.ip_address(ip) for ip in self.variables["roost_floating_ips"]]
        except ValueError as error:
            report.stop(f"roost_floating_ips: {error}")
        report.stop_if_refused()
        self.check_variables(report)

    def path(self, variable: str) -> Path:
        return self.folder / Path(self.variables[variable]).expanduser()

    def roost(self, *arguments: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        """Runs the control machine's `roost`, without the variables that select a hub or override settings."""
        environment = {name: value for name, value in os.environ.items() if not name.startswith("ROOST_")}
        command = [self.command, *arguments]
        return subprocess.run(command, input=stdin, env=environment, capture_output=True, text=True, check=False)

    def check_variables(self, report: Report) -> None:
        for name, operation in PLAYBOOK_VARIABLES.items():
            if self.variables.get(name) and operation != self.operation:
                report.refuse(f"{name} is only for {operation}.yml")
        for name in self.hub, *self.aliases:
            if not HOST_NAME.fullmatch(name):
                report.refuse(f"`{name}` is not a host name, so it cannot be a name of the hub")
        if not 0 <= self.variables["roost_renew_days"] < self.variables["roost_certificate_days"] <= 3650:
            report.refuse("roost_certificate_days must be more than roost_renew_days, and at most 3650")


def read_sites(request: dict[str, Any], report: Report) -> list[Inventory]:
    """Returns the sites that have nodes. The hosts that only take backups are listed with the first of them."""
    hosts = []
    for entry, result in zip(request["hosts"], request["machines"], strict=True):
        if result.get("rc") != 0:
            report.stop(f"{entry['name']}: {result.get('stderr') or result.get('msg')}")
        variables = parse_variables(entry, request["options"], report)
        hosts.append(Host(entry, variables, Machine(**json.loads(result["stdout"])), report))
    names = [name for name in SITES if any(name in host.sites for host in hosts)]
    if not names:
        report.stop("the inventory has no host in the group roost")
    folder = Path(request["hosts"][0]["folder"])
    sites = [
        Inventory(name, [host for host in hosts if (host.sites or names)[0] == name], folder, len(names) > 1, report)
        for name in names
    ]
    if len(sites) < 2 and (sites[0].operation == "rehearse" or "roost_discard_site" in sites[0].variables):
        report.refuse("rehearse.yml and roost_discard_site need hosts in both roost and roost_second_site")
    check_differences(sites, report)
    check_duplicates(sites, report)
    check_groups(request["groups"], report)
    return sites


def check_differences(sites: list[Inventory], report: Report) -> None:
    for site in sites:
        for host in site.hosts:
            for name in sorted({*host.variables, *sites[0].variables}):
                other, scope = sites[0].nodes[0], "all hosts"
                if name == "roost_floating_ips":
                    other, scope = site.nodes[0] if host.is_node else host, "all nodes of the site"
                if not HOST_VARIABLES.fullmatch(name) and host.variables.get(name) != other.variables.get(name):
                    report.refuse(f"{name} differs between {other.name} and {host.name}; set it for {scope}")


def check_duplicates(sites: list[Inventory], report: Report) -> None:
    nodes = [node for site in sites for node in site.nodes]
    backups = [host for site in sites for host in site.hosts if host.is_backup]
    unique: list[tuple[str, list[Host], Callable[[Host], object]]] = [
        *(("roost_node_id", site.nodes, lambda host: host.id) for site in sites),
        ("address", nodes, lambda host: host.address),
        ("roost_backup_name", backups, lambda host: host.variables["roost_backup_name"]),
    ]
    for what, hosts, value in unique:
        first: dict[object, Host] = {}
        for host in hosts:
            if (other := first.setdefault(value(host), host)) is not host:
                report.refuse(f"{other.name} and {host.name} have the same {what}, {value(host)}")
    floating_ips = [ip for site in sites for ip in site.floating_ips]
    for ip in floating_ips:
        if sum(ip in site.floating_ips for site in sites) > 1:
            report.refuse(f"both sites have the floating IP {ip}; set roost_floating_ips for each site's group")
        elif floating_ips.count(ip) > 1 or any(node.address == ip for node in nodes):
            report.refuse(f"the floating IP {ip} is a node's address, or is listed twice")


def check_groups(groups: dict[str, list[str]], report: Report) -> None:
    """Refuses a misspelled group, which would leave the hub without a backup or a standby."""
    for missing in sorted({"roost_backup", "roost_second_site"} - groups.keys()):
        for name in groups:
            if difflib.SequenceMatcher(None, name.lower(), missing).ratio() >= 0.8:
                report.refuse(f"the role has no group {name}; did you mean {missing}?")


def parse_variables(entry: dict[str, Any], options: dict[str, Any], report: Report) -> dict[str, Any]:
    """Converts a host's variables to their types. Ansible has validated them, but those from -e are still text."""
    variables: dict[str, Any] = {}
    for name, value in entry["variables"].items():
        if name not in options:
            similar = difflib.get_close_matches(name, options, 1)
            report.refuse(f"the role has no variable {name}" + "".join(f"; did you mean {s}?" for s in similar))
            continue
        match options[name]["type"]:
            case _ if value is None:
                report.stop(f"{entry['name']}: {name} has no value")
            case "int":
                variables[name] = int(value)
            case "bool":
                variables[name] = str(value).lower() in ("true", "t", "yes", "y", "on", "1")
            case "list":
                variables[name] = [str(item) for item in (value if isinstance(value, list) else str(value).split(","))]
            case "dict" if not isinstance(value, dict):
                report.stop(f"{entry['name']}: {name} must be a mapping, not text")
            case "dict":
                variables[name] = value
            case _:
                variables[name] = str(value)
    return variables


def url_host(address: Address) -> str:
    return f"[{address}]" if address.version == 6 else str(address)
