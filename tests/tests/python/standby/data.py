"""What the stories store in the hub, and how they read it back."""

import base64
import contextlib
import itertools
import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from plain.harness import Client, until
from point_in_time import send
from standby.sites import HUB

KEY = base64.b64encode(bytes(range(32))).decode()
PARTITIONS = range(2)
CHECKPOINT = "/messages/events/consumerGroups/readers/partitions/{}/checkpoint"
# The first message, which routes deliver long before any failover.
OLDEST = "the oldest event"


class Webhook(ThreadingHTTPServer):
    """Records the bodies of the messages that it accepts."""

    def __init__(self, host):
        super().__init__((host, 0), WebhookHandler)
        self.url = f"http://{host}:{self.server_port}/"
        self.is_available, self.received = True, []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def wait_for(self, bodies):
        until("the route's deliveries", lambda: set(bodies) <= set(self.received))


class WebhookHandler(BaseHTTPRequestHandler):
    def do_POST(self):
        event = json.loads(self.rfile.read(int(self.headers["content-length"])))
        is_accepted = self.server.is_available
        if is_accepted:
            self.server.received.append(decode(event["data"]["body"]))
        self.send_response_only(204 if is_accepted else 503)
        self.send_header("content-length", "0")
        self.end_headers()


def fill(site, webhook):
    """Gives a cluster's first hub some of everything."""
    endpoints = {
        "http": [{"name": "hook", "url": webhook.url}],
        "objects": [{"name": "out", "url": "folder://out", "encoding": "JSON", "batchFrequencyInSeconds": 1}],
    }
    routes = [{"name": name, "endpointNames": [name]} for name in ("hook", "out", "events")]
    site.rest("PUT", "/admin/routing", {"endpoints": endpoints, "routes": routes})
    keys = {"symmetricKey": {"primaryKey": KEY, "secondaryKey": KEY}}
    site.rest("PUT", "/devices/sender", {"deviceId": "sender", "authentication": keys})
    site.rest("PUT", "/devices/stored", {"deviceId": "stored"})
    site.as_owner("consumer-group", "create", "readers")
    site.rest("PATCH", "/twins/stored", {"tags": {"customer": "first"}})
    site.rest("PATCH", "/twins/stored", {"tags": {"customer": "second"}})
    site.rest("PUT", "/admin/policies/portal", {"roles": ["reader"], "customers": ["second"]}, status=201)
    send(site, OLDEST)
    webhook.wait_for([OLDEST])
    site.device("app", "backend")
    with contextlib.closing(kept_session(site)) as client:
        client.subscribe("news/#")
    change(site, "initial")


def change(site, state):
    """Changes each kind of data, in a way that `contents` shows."""
    site.rest("PUT", f"/devices/{state}", {"deviceId": state})
    site.rest("PATCH", "/twins/stored", {"tags": {state: True}})
    site.rest("POST", "/devices/stored/messages/devicebound", state, status=201)
    send(site, state)
    for partition in PARTITIONS:
        for last in events(site, partition)[-1:]:
            site.rest("PUT", CHECKPOINT.format(partition), {"sequenceNumber": last["sequenceNumber"]})
    job = {"type": "scheduleUpdateTwin", "queryCondition": f"deviceId = '{state}'", "updateTwin": {"tags": {"job": 1}}}
    site.rest("PUT", f"/jobs/v2/{state}", job)
    (site.folder / "state.txt").write_text(state)
    site.as_owner("files", "put", site.folder / "state.txt", "--as", "stored/state.txt", "--force")
    site.as_owner("consumer-group", "create", state)
    site.rest("PUT", f"/admin/policies/{state}", {"rights": "RegistryRead"}, status=201)
    limit = site.rest("GET", "/admin/hub")["limits"]["max_dead_letters"]
    site.rest("PATCH", "/admin/hub", {"limits": {"max_dead_letters": limit - 1}})
    until("the end of the job", lambda: site.rest("GET", f"/jobs/v2/{state}")["status"] == "completed")


def contents(site):
    """Returns what a planned failover must leave exactly as it is."""
    paths = ["/devices/stored", "/twins/stored", "/devices/stored/messages/queue", "/jobs/v2/query"]
    paths += ["/admin/routing", "/admin/policies"]
    found = {path: site.rest("GET", path) for path in paths}
    return found | {
        "checkpoints": [checkpoint(site, partition) for partition in PARTITIONS],
        "devices": sorted(device["deviceId"] for device in site.rest("GET", "/devices")),
        "file": site.as_owner("files", "get", "stored/state.txt", "-"),
        "groups": site.as_owner("consumer-group", "list"),
        "limits": site.rest("GET", "/admin/hub")["limits"],
        # The built-in profiles belong to the release.
        "profiles": [profile for profile in site.rest("GET", "/admin/profiles") if not profile.get("builtIn")],
    }


def checkpoint(site, partition):
    status, text = site.request("GET", CHECKPOINT.format(partition))
    return json.loads(text) if status == 200 else status


def events(site, partition):
    found, start = [], "from=earliest"
    while (page := site.rest("GET", f"/messages/events/partitions/{partition}?{start}&max=1000&wait=0"))["events"]:
        found += page["events"]
        start = f"from=sequence&value={page['nextSequenceNumber']}"
    return found


def decode(body):
    return base64.b64decode(body).decode().strip('"')


def routed(site):
    """Returns the bodies that this site has written to its own folder."""
    lines = [line for path in (site.folder / "routed").rglob("*.json") for line in path.read_text().splitlines()]
    return {decode(json.loads(line)["Body"]) for line in lines}


def bodies(site):
    return {decode(event["body"]) for partition in PARTITIONS for event in events(site, partition)}


def plain_client(site, **options):
    return Client(site.nodes[0], f"app@{HUB}", password=site.passwords["app"], ca=site.ca, **options)


def kept_session(site):
    return plain_client(site, client_id="kept", clean=False, expiry=3600)


@contextlib.contextmanager
def writing(pair, prefix):
    """Sends events to whichever site takes them.

    Yields the time at which each body was acknowledged, and a function that waits for more.
    """
    acknowledged, stop = {}, threading.Event()

    def write():
        sites = itertools.cycle([pair.primary, pair.standby])
        site = next(sites)
        for number in itertools.takewhile(lambda _: not stop.wait(0.02), itertools.count()):
            body = f"{prefix}-{number}"
            status, text = site.request("POST", "/devices/sender/messages/events", body)
            assert status in (204, 503), f"{status} {text}"
            if status == 204:
                acknowledged[body] = time.time()
            else:
                site = next(sites)

    def wait_for_more():
        goal = len(acknowledged) + 5
        until("more writes", lambda: len(acknowledged) >= goal or writer.done())

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            wait_for_more()
            yield acknowledged, wait_for_more
        finally:
            stop.set()
        writer.result()
