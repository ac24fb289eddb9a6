"""When the playbooks give a node the Kafka listener."""

import ipaddress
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
    import settings
    from report import Report

CLUSTER = SimpleNamespace(is_new=True, members={})


def inventory(operation="install", old_settings=None, **variables):
    node = SimpleNamespace(
        name="a",
        id=1,
        address=ipaddress.ip_address("10.0.0.1"),
        variables={"roost_dashboard": False, "roost_kafka": False, "roost_settings": {}} | variables,
        old_settings=old_settings or {},
        machine=SimpleNamespace(config="present"),
        is_running=False,
    )
    return SimpleNamespace(operation=operation, nodes=[node], hosts=[], hub="hub", aliases=[], floating_ips=[])


def problems(version, site):
    report = Report()
    releases.check_releases(site, releases.Package(Path(), version), CLUSTER, report)
    return report.problems


class KafkaListener(unittest.TestCase):
    def test_only_the_variable_opens_the_port(self):
        for site, expected in (inventory(), None), (inventory(roost_kafka=True), ["0.0.0.0:9093"]):
            self.assertEqual(settings.wanted(site.nodes[0], site, CLUSTER).get("kafka.listen"), expected)

    def test_an_older_release_is_refused_if_it_would_read_the_section(self):
        section = {"kafka": {"max_connections": 1}}
        for site in inventory(roost_kafka=True), inventory(roost_settings=section), inventory("upgrade", section):
            self.assertIn("0.5.0 cannot start with [kafka]", problems("0.5.0", site)[0])
            self.assertEqual(problems("0.6.0~rc1", site), [])

    def test_an_older_release_is_accepted_otherwise(self):
        for site in inventory(), inventory("upgrade", roost_kafka=True):
            self.assertEqual(problems("0.5.0", site), [])
