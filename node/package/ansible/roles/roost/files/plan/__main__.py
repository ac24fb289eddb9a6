"""Compares the inventory with the machines and the cluster, and changes nothing.

Runs on the control machine, and reads the request as JSON from standard input. It either prints the plan as JSON, or
prints the reasons to refuse the run on standard error and exits with status 1. The plan contains secrets; its lists
of changes and warnings, and the reasons, contain none.
"""

import json
import sys
from typing import Any

import checks
import members
import releases
import steps
from inventory import read_sites
from pair import Pair
from pki import Pki
from report import Refusal, Report

from cluster import Cluster


def plan(request: dict[str, Any], report: Report) -> dict[str, Any]:
    # Each group of checks relies on those before it.
    sites = read_sites(request, report)
    report.stop_if_refused()

    pkis = [Pki(inventory, inventory.site) for inventory in sites]
    for pki in pkis:
        package = releases.read_package(pki.inventory, report)
        checks.check_machines(pki.inventory, report)
        pki.check(report)
        members.check_data(pki.inventory, pki, report)
    report.stop_if_refused()

    clusters = [Cluster(pki.inventory, pki, report) for pki in pkis]
    report.stop_if_refused()

    if sites[0].operation == "replace-node":
        members.assign_replaced(clusters, report)
    for cluster in clusters:
        members.check_members(cluster.inventory, cluster.pki, cluster, report)
        releases.check_releases(cluster.inventory, package, cluster, report)
    report.stop_if_refused()

    pair = Pair(clusters, report) if len(sites) > 1 and sites[0].variables["roost_start"] else None
    report.stop_if_refused()

    result = steps.plan(clusters, pair, package, report)
    report.stop_if_refused()
    return result | {"changes": report.changes, "warnings": report.warnings}


def main() -> None:
    report = Report()
    try:
        print(json.dumps(plan(json.load(sys.stdin), report)))
    except Refusal:
        sys.exit("\n".join(report.problems))
    except OSError as error:
        sys.exit(str(error))


main()
