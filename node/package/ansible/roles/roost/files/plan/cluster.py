"""The cluster, as `roost cluster status` shows it."""

import json
from typing import Any

from inventory import Inventory
from pki import RECOVER, Pki, days_left
from report import Report


class Cluster:
    def __init__(self, inventory: Inventory, pki: Pki, report: Report) -> None:
        self.inventory = inventory
        self.pki = pki
        self.via = inventory.nodes[0].via
        self.has_key = bool(pki.read("cluster.key"))
        # Set if the inventory has two sites, and this one is not the primary.
        self.is_standby = False
        self.receives_copy = False
        # The id that roost_replaces names, if it is one of this cluster.
        self.replaced: int | None = None
        # Empty if no node answers.
        self.status: dict[str, Any] = {}
        # A node that has not joined a cluster yet cannot answer, so it is asked last.
        running = [node for node in inventory.nodes if node.is_running]
        running.sort(key=lambda node: not node.machine.cluster)
        errors = []
        for node in running:
            if not (error := self.ask(node.via)):
                break
            errors.append(f"{node.name}: {error}")

        self.members: dict[int, dict[str, Any]] = {node["id"]: node for node in self.status.get("nodes", [])}
        self.hub: dict[str, Any] = next((h for h in self.status.get("hubs", []) if h["name"] == inventory.hub), {})
        # The first node of an interrupted installation runs, and waits for the others.
        self.is_new = not self.status.get("partitions") and all(
            node.is_running and not node.machine.cluster for node in inventory.nodes if node.machine.data
        )
        if self.is_new:
            self.status, self.members, self.hub = {}, {}, {}
        elif running and not self.status and not self.is_locked_out():
            report.refuse(f"cannot read the cluster's status. {errors[0]}")
            report.refuse(
                f"If the owner's key was replaced, save its connection string in {pki.folder}/owner.txt; {RECOVER}. "
                f"If the cluster has a cluster key, save that in {pki.folder}/cluster.key"
            )
        elif self.status.get("hubs") and not self.hub:
            report.refuse(f"the cluster has no hub {inventory.hub}; correct roost_hub")

    def ask(self, via: str, *options: str) -> str:
        """Reads the status from a node. Returns the error if it gives none."""
        key = self.pki.read("cluster.key") or self.pki.owner
        target = ["--connection-string", "-", "--ca", str(self.pki.server_ca), "--via", via]
        result = self.inventory.roost("cluster", "status", "--json", *options, *target, stdin=key)
        if not result.stdout:
            return result.stderr or "no response"
        self.status, self.via = json.loads(result.stdout), via
        return ""

    def was_removed(self, node: int) -> bool:
        """Returns whether an id is that of a former member."""
        return node not in self.members and node in [*self.status.get("removedNodes", []), *self.pki.used_ids]

    def serves_no_client(self) -> bool:
        listed = self.inventory.roost("hub", "list", "--json", *self.options(as_operator=True)).stdout
        roles = {hub.get("siteRole", "primary") for hub in json.loads(listed or "[]")}
        return bool(roles) and roles <= {"standby", "demoted"}

    def lasting_problems(self) -> list[str]:
        """Returns the problems that do not pass within some seconds, as the lag of a busy replica does."""
        if self.status.get("problems"):
            self.ask(self.via, "--wait", "20s")
        return list(self.status.get("problems") or [])

    def is_locked_out(self) -> bool:
        """Returns whether the nodes cannot be asked until this run has replaced their server certificate."""
        if self.inventory.operation != "install":
            return False
        server = self.pki.certificate("server")
        is_expired = server is not None and days_left(server) <= 0
        running = [node for node in self.inventory.nodes if node.is_running]
        return is_expired or all(self.pki.differs(node, "server.pem") for node in running)

    def options(self, as_operator: bool) -> list[str]:
        """Returns the options with which a command reaches the cluster. They name the file of the key."""
        key = self.pki.shared.folder / "owner.txt"
        if as_operator:
            key = self.pki.folder / ("cluster.key" if self.has_key else "owner.txt")
        return ["--connection-string", str(key), "--ca", str(self.pki.server_ca), "--via", self.via]

    def access(self) -> dict[str, Any]:
        """Returns what a task needs to reach the cluster."""
        return {
            "name": self.inventory.site,
            "as_operator": self.options(as_operator=True),
            "as_owner": self.options(as_operator=False),
            "addresses": [node.via for node in self.inventory.nodes],
        }
