"""Which releases the playbooks install, and beside which."""

import sys
import unittest
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

PLAN = Path(__file__).resolve().parents[3] / "node/package/ansible/roles/roost/files/plan"
with mock.patch.object(sys, "path", [str(PLAN), *sys.path]), mock.patch.dict(sys.modules):
    # The test runner has a module of the same name.
    sys.modules.pop("report", None)
    import releases
    from report import Report


def problems(package, running):
    unit = SimpleNamespace(release=running)
    host = SimpleNamespace(name="a", is_running=bool(running), machine=SimpleNamespace(unit=lambda: unit))
    report = Report()
    releases.check_floor(SimpleNamespace(hosts=[host]), releases.Package(Path(), package), report)
    return report.problems


class Floor(unittest.TestCase):
    def test_a_running_node_below_the_floor_is_refused(self):
        self.assertIn("a runs 0.6.0, which cannot run beside 0.8.0", problems("0.8.0", "0.6.0")[0])

    def test_a_package_below_the_floor_is_refused(self):
        self.assertIn("the playbooks that came with that package", problems("0.6.0", "0.7.0")[0])

    def test_an_upgrade_a_rollback_and_stopped_nodes_are_accepted(self):
        for package, running in ("0.8.0", "0.7.0~rc1"), ("0.7.0", "0.8.0"), ("0.8.0", ""):
            self.assertEqual(problems(package, running), [])
