"""The two sites of a hub: which is the primary now, and what makes the other its standby."""

import json
import secrets
from typing import Any

from report import Report

from cluster import Cluster

# In a site's folder of keys, from the creation of its empty hub until the copy that replaces it.
AWAITS_COPY = "awaits-copy"
REHEARSAL = "rehearsal.json"


class Site:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.name = cluster.inventory.site
        self.id = next((node.machine.cluster for node in cluster.inventory.nodes if node.machine.cluster), "")
        self.addresses = [node.standby_via for node in cluster.inventory.nodes]
        # The nodes that serve /primaryz.
        self.probed = [node.via for node in cluster.inventory.nodes if node.is_running]
        self.marker = cluster.pki.folder / AWAITS_COPY
        self.status: dict[str, Any] = {}
        if cluster.hub:
            options = cluster.options(as_operator=True)
            result = cluster.inventory.roost("standby", "status", cluster.inventory.hub, "--json", *options)
            self.status = json.loads(result.stdout or "{}")
        self.role: str = "primary" if cluster.is_new else self.status.get("role", "unknown")
        self.peer: dict[str, Any] = self.status.get("peer") or {}
        self.is_empty = cluster.is_new or (self.marker.exists() and self.role == "primary" and not self.peer)


class Pair:
    def __init__(self, clusters: list[Cluster], report: Report) -> None:
        self.inventory = clusters[0].inventory
        self.discarded = self.inventory.variables.get("roost_discard_site")
        sites = [Site(cluster) for cluster in clusters]
        self.roles = f"the first site is {describe(sites[0])}, and the second is {describe(sites[1])}"
        # The sort is stable, so the first of two new sites becomes the primary.
        self.primary, self.standby = primary, standby = sorted(sites, key=self.rank)
        self.is_paired = (
            (primary.role, standby.role) == ("primary", "standby")
            and primary.peer.get("cluster") == standby.id
            and standby.peer.get("cluster") == primary.id
        )
        self.needs_copy = False
        self.both_answer = "unknown" not in (primary.role, standby.role)
        if self.inventory.operation == "install" and (self.both_answer or standby.cluster.is_new):
            self.check_install(report)
        elif not self.is_paired:
            self.check_unpaired(report)
        standby.cluster.is_standby = True
        standby.cluster.receives_copy = self.needs_copy

    def rank(self, site: Site) -> tuple[bool, ...]:
        """Returns a key that sorts the primary first, or else the site that is more likely to be it."""
        return site.cluster.is_new, site.is_empty, site.role != "primary", site.role != "unknown", self.may_erase(site)

    def may_erase(self, site: Site) -> bool:
        return site.is_empty or site.role == "replacing" or site.name == self.discarded

    def check_unpaired(self, report: Report) -> None:
        if self.inventory.operation == "rehearse":
            report.refuse(f"a rehearsal needs a primary and its standby, but {self.roles}")
        elif self.inventory.variables["roost_finish_upgrade"] and not self.both_answer:
            report.refuse(f"the standby must finish first, but {self.roles}; first run without roost_finish_upgrade")
        else:
            report.warnings.append(f"{self.roles}; afterwards, run install.yml to create or check the standby")

    def check_install(self, report: Report) -> None:
        primary, standby = self.primary, self.standby
        if primary.role != "primary":
            report.stop(f"there is no primary to copy: {self.roles}. Start it, or run `roost standby promote`")
        if self.discarded == primary.name:
            report.stop(f"roost_discard_site names the primary: {self.roles}")
        obstacles = standby.status.get("obstacles", [])
        if self.is_paired and not (obstacles and self.discarded):
            report.warnings += [f"the {standby.name} site: {obstacle}" for obstacle in obstacles]
            return
        if not self.may_erase(standby):
            name = "first or second" if standby.role == "primary" else standby.name
            report.stop(
                f"{self.roles}; neither follows the other, and both may have data. To erase one, save it with "
                f"`roost backup`, and add -e roost_discard_site={name}"
            )
        if primary.peer and primary.peer["cluster"] != standby.id:
            report.refuse(
                f"the {primary.name} site is paired with another cluster, at {', '.join(primary.peer['addresses'])}; "
                f"if that is gone for good, run `roost standby remove` at the {primary.name} site"
            )
        for site in primary, standby:
            status, pki = site.cluster.status, site.cluster.pki
            if status.get("level") != status.get("newestLevel"):
                report.refuse(f"the {site.name} site must finish its upgrade before a standby is created")
            if site.cluster.is_new and pki.read("cluster.key"):
                report.refuse(f"{pki.folder}/cluster.key is the key of a former cluster; delete it")
            if site.cluster.is_new and pki.owner != pki.initial_owner():
                report.refuse(f"copy the key in {pki.folder}/owner.txt to policies.toml, which a new cluster reads")
        self.needs_copy = True

    def files(self) -> list[dict[str, str]]:
        """Returns the marker with which the next run can tell that an interrupted one has created the hub."""
        content = "install.yml replaces this site's hub with a copy of the primary.\n"
        return [{"path": str(self.standby.marker), "content": content}] if self.standby.cluster.is_new else []

    def commands(self, report: Report) -> list[dict[str, Any]]:
        """Returns the commands that create the standby, and give each site the other's addresses."""
        if self.inventory.operation in ("upgrade", "rehearse"):
            return []
        commands = self.copy_commands(report) if self.needs_copy else []
        directions = [(self.primary, self.standby)] + ([] if self.needs_copy else [(self.standby, self.primary)])
        for site, other in directions:
            # A site that its operator has not allowed to call the other does not know that site's role.
            if self.needs_copy or not site.peer["role"] or set(site.peer["addresses"]) != set(other.addresses):
                via = ",".join(other.addresses)
                options = ["--peer-via", via, *site.cluster.options(as_operator=True)]
                label = f"let the {site.name} site connect to {via}"
                commands.append(report.command(label, ["standby", "set", self.inventory.hub, *options]))
        return commands

    def copy_commands(self, report: Report) -> list[dict[str, Any]]:
        primary, standby, cluster = self.primary, self.standby, self.standby.cluster
        commands = []
        # Without a key, a cluster accepts only the copy of a hub of which it has been a site.
        if not cluster.has_key and standby.peer.get("cluster") != primary.id:
            key = cluster.pki.folder / "cluster.key"
            arguments = ["cluster", "key", "--out", str(key), *cluster.options(as_operator=True)]
            commands.append(report.command(f"create the {standby.name} site's cluster key, {key}", arguments))
            cluster.has_key = True
        arguments = ["standby", "create", "--discard", "--own-via", ",".join(standby.addresses)]
        arguments += ["--from", str(cluster.pki.shared.folder / "owner.txt"), "--from-ca", str(cluster.pki.server_ca)]
        arguments += ["--from-via", ",".join(primary.addresses), *cluster.options(as_operator=True)]
        label = f"copy the hub from the {primary.name} site to the {standby.name}, which becomes the standby"
        if self.discarded:
            arguments.append("--yes")
            label = f"erase the {standby.name} site's hub, and {label}"
        return [*commands, report.command(label, arguments)]

    def plan(self, report: Report) -> dict[str, Any] | None:
        """Returns the steps of tasks/pair.yml and the input of standby.py, unless the sites stay unpaired."""
        if not (self.needs_copy or self.is_paired):
            return None
        sites = self.primary, self.standby
        # The commands may create a cluster key, so the sites' options differ before and after them.
        return {
            "unpaired": [site.cluster.access() for site in sites if not site.peer],
            "commands": self.commands(report),
            "markers": [str(site.marker) for site in sites if site.is_empty or site.marker.exists()],
            "sites": [site.cluster.access() | {"probed": site.probed} for site in sites],
            "command": self.inventory.command,
            "hub": self.inventory.hub,
            "ca": str(self.primary.cluster.pki.server_ca),
            "timeout": self.inventory.variables["roost_timeout"],
            "rehearsal": self.rehearsal(report) if self.inventory.operation == "rehearse" else None,
        }

    def rehearsal(self, report: Report) -> dict[str, Any]:
        """Plans a rehearsal. Its record exists until it has ended, and each planned failover raises the epoch by 1."""
        pki, epoch = self.primary.cluster.pki.shared, self.primary.status["epoch"]
        unfinished = json.loads(pki.read(REHEARSAL) or "{}")
        only_fails_back = unfinished.get("epoch") == epoch - 1
        if only_fails_back:
            report.changes.append(f"complete an interrupted rehearsal: fail back to the {self.standby.name} site")
        else:
            report.changes.append(f"fail over to the {self.standby.name} site, and back to the {self.primary.name}")
        return {
            "record": str(pki.folder / REHEARSAL),
            "epoch": epoch,
            "device": unfinished.get("device") or f"roost-rehearsal-{secrets.token_hex(4)}",
            "only_fails_back": only_fails_back,
            "after_failover": self.inventory.variables["roost_after_failover"],
            "folder": str(self.inventory.folder),
        }


def describe(site: Site) -> str:
    phrases = {"primary": "a primary", "standby": "a standby", "replacing": "being copied", "unknown": "not answering"}
    return "empty" if site.is_empty else phrases.get(site.role, site.role)
