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
from inventory import Inventory
from pki import Pki
from report import Refusal, Report

from cluster import Cluster


def plan(request: dict[str, Any], report: Report) -> dict[str, Any]:
    # Each group of checks relies on those before it.
    inventory = Inventory(request, report)
    report.stop_if_refused()

    package = releases.read_package(inventory, report)
    pki = Pki(inventory)
    checks.check_machines(inventory, report)
    pki.check(report)
    members.check_data(inventory, pki, report)
    report.stop_if_refused()

    cluster = Cluster(inventory, pki, report)
    report.stop_if_refused()

    members.check_members(inventory, pki, cluster, report)
    releases.check_releases(inventory, package, cluster, report)
    report.stop_if_refused()

    result = steps.plan(inventory, pki, package, cluster, report)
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
