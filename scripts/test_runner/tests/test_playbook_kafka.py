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
    import settings

CLUSTER = SimpleNamespace(is_new=True, members={})


def inventory(**variables):
    node = SimpleNamespace(
        name="a",
        id=1,
        address=ipaddress.ip_address("10.0.0.1"),
        variables={"roost_dashboard": False, "roost_kafka": False, "roost_settings": {}} | variables,
        old_settings={},
        machine=SimpleNamespace(config="present"),
        is_running=False,
    )
    return SimpleNamespace(operation="install", nodes=[node], hosts=[], hub="hub", aliases=[], floating_ips=[])


class KafkaListener(unittest.TestCase):
    def test_only_the_variable_opens_the_port(self):
        for site, expected in (inventory(), None), (inventory(roost_kafka=True), ["0.0.0.0:9093"]):
            self.assertEqual(settings.wanted(site.nodes[0], site, CLUSTER).get("kafka.listen"), expected)
