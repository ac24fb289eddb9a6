"""Checks of each machine's clock, network and units."""

import ipaddress
import socket

from inventory import Host, Inventory
from report import Report

CONNECT_TIMEOUT_SECONDS = 3


def check_machines(inventory: Inventory, report: Report) -> None:
    for host in inventory.hosts:
        if abs(host.clock_offset) > inventory.variables["roost_max_clock_offset"]:
            direction = "ahead of" if host.clock_offset > 0 else "behind"
            report.refuse(
                f"{host.name}: the clock is {abs(host.clock_offset):.0f} s {direction} the control machine's; "
                "check NTP on both"
            )
        if host.machine.package_state not in ("", "installed", "not-installed", "config-files"):
            report.refuse(f"{host.name}: the package is {host.machine.package_state}; run `dpkg --configure -a` there")
    for node in inventory.nodes:
        check_unit(node, report)
        check_network(node, inventory, report)


def check_unit(node: Host, report: Report) -> None:
    unit = node.machine.unit()
    if unit.file_state.startswith("masked"):
        report.refuse(f"{node.name}: roost.service is masked; run `systemctl unmask roost` there")
    elif unit.program and (unit.program != "/usr/bin/roost" or not node.machine.version):
        report.refuse(
            f"{node.name}: roost.service starts {unit.program}, which is not from the package; "
            'see "From a manual installation to the package" in the changelog'
        )


def check_network(node: Host, inventory: Inventory, report: Report) -> None:
    interfaces = [ipaddress.ip_interface(interface) for interface in node.machine.interfaces]
    own = [interface.ip for interface in interfaces if not interface.ip.is_loopback]
    if node.address not in own:
        report.refuse(
            f"{node.name}: {node.address} is not an address of this machine's network interfaces; "
            f"set roost_address to one of {', '.join(map(str, own))}"
        )
        return
    for other in inventory.nodes:
        if other is not node and other.address in own:
            report.refuse(f"{node.name} also has the address of {other.name}; each node needs its own machine")
        elif other.variables["roost_address"] not in node.machine.answering:
            report.refuse(f"{node.name} cannot reach port 7600 of {other.name}; check the routes and firewalls")
    for ip in inventory.floating_ips:
        if not any(ip in interface.network for interface in interfaces):
            report.refuse(f"{node.name}: the floating IP {ip} is in none of this machine's networks")
    if "roost_via" not in node.variables:
        try:
            socket.create_connection((str(node.address), 443), CONNECT_TIMEOUT_SECONDS).close()
        except ConnectionRefusedError:
            pass
        except OSError as error:
            report.refuse(f"{node.name}: the control machine cannot reach port 443 of {node.address}: {error}")
