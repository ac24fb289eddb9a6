"""Changes that a forced failover from `home` loses, and that `away` must not confuse with later ones."""

import contextlib
import json
import ssl
import sys
from pathlib import Path

from dev_cluster import token
from plain.harness import equal, until
from raw_client import RawClient
from standby.data import PARTITIONS, decode, events
from standby.sites import HUB

sys.path.append(str(Path(__file__).resolve().parents[1] / "plain"))
from wire import PUBREC, Wire

AUDIT_LOG = "/admin/events?category=Administrative"


def session(site):
    site.passwords[f"app@{HUB}"] = site.passwords["app"]
    return contextlib.closing(Wire(site, f"app@{HUB}", session="switch"))


def publish_without_release(client, payload, packet_id, dup=False):
    client.await_success(PUBREC, client.send_publish("switch", payload, 2, packet_id=packet_id, dup=dup))


def change_all(site, number):
    """Changes one resource for each source of ETags, and returns the new ETags."""
    routing = site.rest("GET", "/admin/routing")
    routing["enrichments"] = [{"key": "site", "value": str(number), "endpointNames": ["hook"]}]
    changes = [
        ("PUT", "/admin/routing", routing),
        ("PATCH", "/admin/hub", {"limits": {"max_dead_letters": 500 + number}}),
        ("PUT", "/admin/profiles/twice", {"publish": [f"site/{number}"]}),
        ("PUT", "/devices/twice", {"deviceId": "twice"}),
        ("PATCH", "/twins/twice", {"tags": {"site": number}}),
        ("PATCH", "/twins/stored", {"tags": {"site": number}}),
    ]
    key, node = site.owner.split("SharedAccessKey=")[1], site.nodes[0]
    headers = {"Authorization": token(HUB, key, "iothubowner"), "Content-Type": "application/json"}
    client = RawClient(ssl.create_default_context(cafile=site.ca), node, node, sni=HUB)
    etags = set()
    with client.socket:
        for method, path, body in changes:
            response = client.request(method, path, headers, json.dumps(body)).getresponse()
            text = response.read()
            assert response.status in (200, 201), (path, text)
            etags.add((path, response.headers["ETag"]))
    return etags


class LostChanges:
    """Create it before the standby catches up for the last time."""

    def __init__(self, pair):
        self.home, self.away, self.etags = pair.home, pair.away, set()
        self.home.rest("PUT", "/devices/revoked", {"deviceId": "revoked"})
        with session(self.home) as client:
            publish_without_release(client, "toggle", 1)
            publish_without_release(client, "resent", 2)

    def make(self):
        with session(self.home) as client:
            client.release(1)
        self.etags = change_all(self.home, 1)
        self.home.as_owner("device", "disable", "revoked")
        until("the audit record", lambda: "revoked" in str(self.home.rest("GET", f"{AUDIT_LOG}&last=1")))

    def check_new_primary(self):
        # The second connection repeats a publish from after the failover, which is a duplicate even without DUP.
        for _ in range(2):
            with session(self.away) as client:
                publish_without_release(client, "toggle", 1)
                publish_without_release(client, "resent", 2, dup=True)
        stored = [decode(event["body"]) for partition in PARTITIONS for event in events(self.away, partition)]
        reused = change_all(self.away, 2) & self.etags
        equal((stored.count("toggle"), stored.count("resent"), reused), (2, 1, set()))

    def check_audit_log(self, replicated_time):
        home = self.home
        printed = home.as_owner("events", "--category", "Administrative", "--since", replicated_time)
        assert "status=disabled  name=revoked" in printed, printed
        for path in ("/admin/events", f"{AUDIT_LOG}&category=Connections"):
            home.rest("GET", path, status=503)
        key = self.away.rest("GET", "/admin/policies/registryRead")["primaryKey"]
        home.rest("GET", AUDIT_LOG, status=401, headers={"Authorization": token(HUB, key, "registryRead")})
