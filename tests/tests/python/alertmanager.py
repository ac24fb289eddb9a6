"""Alarms reach a mailbox through Debian's Alertmanager, also when it restarts.

    alertmanager.py ROOST FOLDER ADDRESS outage|silences|restart|shared|cluster|instances|failover
"""

import base64
import contextlib
import json
import mailbox
import re
import signal
import ssl
import sys
import tempfile
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from dev_cluster import DevCluster, until
from forwarder import Forwarder
from provisioning_client import Hub
from standby.sites import two_sites

ROOT = Path(__file__).parents[3]
sys.path.insert(0, str(ROOT / "chaos/targets"))
from server import PASSWORD, USER, WRONG, Target, program  # noqa: E402

PASSWORD_BCRYPT = "$2b$04$tVacE2TMFujfX7R.uBE6k.M.Z4yh2jODCGpFLkpjdP3jFhMZIxaZ."
# Longer than the interval at which the hub repeats open alarms, plus its longest backoff.
ROUND_TIMEOUT = 240
# With two or four partitions, none of these shares a partition with the device "stays".
ROOMS = ["room-2", "room-3", "room-4"]


class Smtp(Target):
    def command(self):
        handler = ["--class", "aiosmtpd.handlers.Mailbox", self.folder / "mail"]
        return ["/usr/bin/python3", "-m", "aiosmtpd", "--nosetuid", "--listen", f"{self.host}:{self.port}", *handler]

    def await_mail(self, *words):
        def find():
            subjects = (" ".join(mail["Subject"].split()) for mail in mailbox.Maildir(self.folder / "mail"))
            return next((subject for subject in subjects if all(word in subject for word in words)), None)

        print(until(f"a mail with {words}", find, ROUND_TIMEOUT))


class Pager(HTTPServer):
    """Receives Alertmanager's webhooks. A pager closes its incident when a whole group is resolved."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            self.server.groups.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response_only(200)
            self.end_headers()

    def __init__(self, address):
        super().__init__((address, 0), self.Handler)
        self.groups = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def await_alert(self, status, device):
        def is_notified():
            alerts = (alert for group in self.groups for alert in group["alerts"])
            return any((alert["status"], alert["labels"]["device"]) == (status, device) for alert in alerts)

        until(f"a notification that {device} is {status}", is_notified, ROUND_TIMEOUT)

    def all_clears(self):
        resolved = (group for group in self.groups if group["status"] == "resolved")
        return [group for group in resolved if group["groupLabels"]["alertname"] == "too-warm"]

    def await_resolved_while_others_fire(self, device):
        self.await_alert("resolved", device)
        assert not self.all_clears(), self.all_clears()


class Alertmanager(Target):
    """Runs with TLS, a password, and the configuration of the guide."""

    smtp = None
    pager = None
    group_by = "alertname, device"
    executable, options = "prometheus-alertmanager", ()

    def command(self):
        guide = (ROOT / "docs/guides/alertmanager.md").read_text()
        config = re.search(r"```yaml\n(.*?)```", guide, re.S)[1]
        config = config.replace("localhost:25", f"{self.smtp.host}:{self.smtp.port}")
        grouping = f"group_by: [{self.group_by}]\n  group_wait: 0s\n  group_interval: 1s"
        config = re.sub(r"group_by: .*\n  group_interval: .*", grouping, config)
        config += "    webhook_configs:\n      - url: http://{}:{}\n".format(*self.pager.server_address)
        (self.folder / "alertmanager.yml").write_text(config)
        web = {
            "tls_server_config": {"cert_file": str(self.certificate), "key_file": str(self.key)},
            "basic_auth_users": {USER: PASSWORD_BCRYPT},
        }
        (self.folder / "web.yml").write_text(json.dumps(web))
        return [
            program(self.executable),
            *self.options,
            "--config.file=alertmanager.yml",
            "--web.config.file=web.yml",
            "--storage.path=data",
            "--cluster.listen-address=",
            f"--web.listen-address={self.host}:{self.port}",
        ]

    def stop(self):
        """Lets it save its notification log, without which it would report no alert as resolved."""
        self.process.terminate()
        self.process.wait()

    def url(self):
        return f"https://{self.host}:{self.port}"

    def alerts(self, path="alerts"):
        login = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
        request = urllib.request.Request(f"{self.url()}/api/v2/{path}", headers={"Authorization": f"Basic {login}"})
        with urllib.request.urlopen(request, context=ssl.create_default_context(cafile=self.ca)) as response:
            return json.load(response)

    def await_firing(self, *expected):
        def firing():
            return sorted("{alertname} {device}".format_map(alert["labels"]) for alert in self.alerts())

        try:
            until("the alerts", lambda: firing() == sorted(expected), ROUND_TIMEOUT)
        except AssertionError as error:
            raise AssertionError(f"{firing()} instead of {expected}") from error


class GroupingAlertmanager(Alertmanager):
    """Sends one mail for all devices of a rule."""

    group_by = "alertname"


class LimitedAlertmanager(Alertmanager):
    executable, options = "alertmanager-0.28", ("--silences.max-silences=2",)


class Site:
    def __init__(self, stack, cluster):
        self.stack, self.address = stack, cluster.nodes[0]
        self.cluster, self.run = cluster, cluster.run
        self.connect(cluster)
        self.pager = Pager(self.address)
        self.smtp = self.start(Smtp)
        self.run("alarm", "rule", "create", "too-warm", "--when", "$body.t > 8", "--severity", "critical")

    def connect(self, cluster):
        self.hub = Hub(cluster.owner, cluster.nodes[0])
        self.hub.session.trust_env, self.hub.session.verify = False, cluster.ca

    def start(self, kind):
        folder = Path(self.stack.enter_context(tempfile.TemporaryDirectory(prefix="roost-alertmanager-")))
        server = kind(folder, self.address, self.cluster.folder)
        server.smtp = getattr(self, "smtp", None)
        server.pager = self.pager
        self.stack.callback(server.kill)
        server.start()
        return server

    def create_endpoint(self, *urls, name="on-call"):
        login = ["--username", USER, "--password", PASSWORD, "--ca-certificate", self.cluster.ca]
        self.run("endpoint", "create", "alertmanager", name, "--url", ",".join(urls), *login)

    def add_room(self, device, site="north"):
        self.hub.call("PUT", f"/devices/{device}", {})
        self.hub.call("PATCH", f"/twins/{device}", {"tags": {"site": site}})

    def report(self, device, temperature):
        """Sends a reading, and waits until the hub has raised or cleared the alarm."""
        self.hub.call("POST", f"/devices/{device}/messages/events", {"t": temperature})
        path = f"/alarms?rule=too-warm&device={device}"
        until("the alarm", lambda: bool(self.hub.call("GET", path)["alarms"]) == (temperature > 8))

    def raise_in_one_group(self, *urls):
        """Routes alarms to `urls`, and raises one for "stays" and for each of `ROOMS`."""
        self.create_endpoint(*urls)
        self.run("route", "create", "alarms", "--endpoint", "on-call")
        for device in ["stays", *ROOMS]:
            self.add_room(device)
            self.report(device, 9)
        for device in ["stays", *ROOMS]:
            self.pager.await_alert("firing", device)

    def clear_last_alarm(self):
        assert not self.pager.all_clears(), self.pager.all_clears()
        started = time.monotonic()
        self.report("stays", 5)
        until("the all-clear, well before the next round", self.pager.all_clears, 30)
        print(f"the all-clear took {time.monotonic() - started:.1f} s")

    def await_health(self, *statuses):
        def health():
            found = self.hub.call("GET", "/admin/routing/health")["value"][0]
            return found["healthStatus"] in statuses and found

        return until(f"the health {statuses}", health, ROUND_TIMEOUT)

    def await_failure(self):
        def has_failed():
            partitions = self.await_health("unhealthy", "degraded")["partitions"]
            return all(partition["failingSince"] or partition["backlog"] == 0 for partition in partitions)

        until("a failure wherever events wait", has_failed)

    def await_delivery(self):
        def is_caught_up():
            return all(partition["backlog"] == 0 for partition in self.await_health("healthy")["partitions"])

        until("an empty backlog", is_caught_up, ROUND_TIMEOUT)


def mistakes_are_refused(site, server):
    error = site.run("route", "create", "all", "--endpoint", "on-call", "--source", "DeviceMessages", fails=True)
    assert "the source must be DeviceAlarmEvents" in error, error
    for option, wrong, right, cause in [
        ("--password", WRONG, PASSWORD, "401"),
        ("--url", f"{server.url()}/wrong", server.url(), "404"),
    ]:
        site.run("endpoint", "update", "on-call", option, wrong)
        tested = site.cluster.command("endpoint", "test", "on-call")
        assert tested.returncode == 1 and cause in tested.stdout and WRONG not in tested.stdout, tested
        site.run("endpoint", "update", "on-call", option, right)
    print(site.run("endpoint", "test", "on-call"))
    assert server.alerts() == []


def sensors_and_mutes(site, server, others):
    def report(probe):
        site.hub.call("POST", "/devices/brief/messages/events", {"probe": probe, "level": 9})

    def sensors():
        return {alert["labels"]["sensor"]: alert for alert in server.alerts() if "sensor" in alert["labels"]}

    print("each sensor has its own alert, and a muted one fires when its mute ends")
    site.run("route", "create", "tanks", "--endpoint", "on-call", "--condition", "$body.rule = 'full'")
    site.run("alarm", "rule", "create", "full", "--when", "$body.level > 8", "--per", "$body.probe")
    mute = site.hub.call("POST", "/alarms/mutes", {"rule": "full", "sensor": "a", "duration": "1h"})
    report("a")
    report("b")
    assert list(until("the alert of the later message", sensors, ROUND_TIMEOUT)) == ["b"]
    site.run("alarm", "note", "brief", "--rule", "full", "--sensor", "a", "--note", "<b>draining</b>")
    site.run("alarm", "unmute", str(mute["id"]))
    server.await_firing(*others, "full brief", "full brief")
    assert sensors()["a"]["annotations"]["note"] == "<b>draining</b>", sensors()

    print("clearing one sensor resolves only its alert, and a mute resolves none")
    mute = site.hub.call("POST", "/alarms/mutes", {"deviceIds": ["brief"], "duration": "1h"})
    site.run("alarm", "clear", "brief", "--rule", "full", "--sensor", "b")
    server.await_firing(*others, "full brief")
    assert list(sensors()) == ["a"], sensors()

    def silenced():
        return {alert["labels"]["device"] for alert in server.alerts() if alert["status"]["silencedBy"]}

    print("a silence stops the reminders of the muted device alone, until the mute ends")
    until("the silence", lambda: silenced() == {"brief"}, ROUND_TIMEOUT)
    site.run("alarm", "unmute", str(mute["id"]))
    until("the end of the silence", lambda: not silenced(), ROUND_TIMEOUT)
    assert [silence["status"]["state"] for silence in server.alerts("silences")] in (["expired"], ["expired"] * 2)

    print("a recurring mute has a silence until the end of its occurrence")
    hour = time.gmtime().tm_hour
    window = {"from": f"{hour}:00", "to": f"{(hour + 2) % 24}:00"}
    mute = site.hub.call("POST", "/alarms/mutes", {"deviceIds": ["brief"], "window": window})
    until("the silence", lambda: silenced() == {"brief"}, ROUND_TIMEOUT)
    ends = {it["endsAt"][:19] for it in server.alerts("silences") if it["status"]["state"] == "active"}
    assert ends == {mute["until"][:19]}, ends
    site.run("alarm", "unmute", str(mute["id"]))
    until("the end of the silence", lambda: not silenced(), ROUND_TIMEOUT)


def outage(site):
    server = site.start(Alertmanager)
    for device in ["early", "ends", "brief", "late"]:
        site.add_room(device)
    site.add_room("elsewhere", "south")
    site.report("early", 9.5)
    site.report("elsewhere", 9.5)
    site.create_endpoint(server.url())
    mistakes_are_refused(site, server)

    print("alarms that the route selects are sent, also if they are older than the endpoint")
    site.run("enrichment", "create", "site", "$twin.tags.site", "--endpoints", "on-call")
    condition = "$twin.tags.site = 'north' AND severity = 'critical' AND $body.rule = 'too-warm'"
    site.run("route", "create", "alarms", "--endpoint", "on-call", "--condition", condition)
    server.await_firing("too-warm early")
    [alert] = server.alerts()
    print(alert)
    own = {"alertname": "too-warm", "rule": "too-warm", "hub": "roost.local", "device": "early"}
    assert alert["labels"] == own | {"severity": "critical", "site": "north"}, alert
    assert alert["annotations"]["description"] == "$body.t = 9.5", alert
    site.report("ends", 10)
    site.smtp.await_mail("FIRING", "too-warm", "early")
    site.smtp.await_mail("FIRING", "too-warm", "ends")
    assert site.await_health("healthy")["kind"] == "alertmanager"
    # Alertmanager logs a notification only after the mail server's answer.
    site.report("late", 9)
    site.smtp.await_mail("FIRING", "too-warm", "late")

    print("nothing that happens during an outage is lost")
    server.stop()
    # With an event in the partition of each open alarm, no alarm has to wait for the next regular round.
    for device, temperature in [("early", 5), ("early", 11), ("late", 5), ("late", 12), ("ends", 5)]:
        site.report(device, temperature)
    site.report("brief", 9)
    site.await_failure()
    site.report("brief", 5)
    server.start()
    expected = ["too-warm early", "too-warm late", "RoostAlarmMissed brief"]
    server.await_firing(*expected)
    site.smtp.await_mail("RESOLVED", "too-warm", "ends")
    site.smtp.await_mail("FIRING", "RoostAlarmMissed", "brief")

    print("a replay fires no cleared alarm, and resolves no open one")
    site.await_delivery()
    site.run("endpoint", "replay", "on-call", "--from", "earliest")
    site.await_delivery()
    server.await_firing(*expected)

    sensors_and_mutes(site, server, expected)

    site.run("endpoint", "test", "on-call", "--send")
    site.smtp.await_mail("FIRING", "RoostEndpointTest")


def silences(site):
    server = site.start(LimitedAlertmanager)
    site.create_endpoint(server.url())
    site.run("route", "create", "alarms", "--endpoint", "on-call")
    site.add_room("room")

    def await_states(*states):
        def current():
            return sorted(silence["status"]["state"] for silence in server.alerts("silences"))

        until(f"silences that are {states}", lambda: current() == [*states], ROUND_TIMEOUT)

    def mute():
        return str(site.hub.call("POST", "/alarms/mutes", {"deviceIds": ["room"], "duration": "7d"})["id"])

    print("a crash revives the silence of a mute that has ended")
    first = mute()
    await_states("active")
    server.stop()
    server.start()
    site.run("alarm", "unmute", first)
    await_states("expired")
    server.kill()
    server.start()
    await_states("expired")
    site.report("room", 9)
    site.pager.await_alert("firing", "room")

    print("a test takes up none of the silences that the instance allows, and names its reason for refusing one")
    second = mute()
    await_states("active", "expired")
    assert "/api/v2/silences" not in site.run("endpoint", "test", "on-call")
    site.run("alarm", "unmute", second)
    await_states("expired", "expired")
    assert "/api/v2/silences" not in site.run("endpoint", "test", "on-call")
    mute()
    print(tested := site.run("endpoint", "test", "on-call"))
    assert "exceeded maximum number of silences" in " ".join(tested.split())
    feed = ["events", "--text", "endpointWarning", "--since", "10m", "--json"]
    until("the reason in the feed", lambda: "exceeded maximum number" in site.run(*feed), ROUND_TIMEOUT)


def cluster(site):
    first, second = site.start(GroupingAlertmanager), site.start(GroupingAlertmanager)
    # More than a page in each partition.
    silent = [f"silent-{number}" for number in range(1200)]
    for start in range(0, len(silent), 100):
        batch = silent[start : start + 100]
        site.hub.call("POST", "/devices", [{"id": name, "importMode": "create"} for name in batch])
    site.run("alarm", "rule", "create", "quiet", "--silent-for", "10s", "--where", "STARTSWITH(deviceId, 'silent-')")
    site.add_room("room")
    site.report("room", 9)
    site.create_endpoint(first.url(), second.url())
    site.run("route", "create", "alarms", "--endpoint", "on-call")
    quiet = [f"quiet {device}" for device in silent]
    for server in (first, second):
        server.await_firing("too-warm room", *quiet)

    print("one instance is enough")
    first.kill()
    site.report("room", 5)
    second.await_firing(*quiet)
    assert "warning" in site.run("endpoint", "test", "on-call")

    print("an instance that restarts unnoticed gets the open alarms again, also from new leaders")
    site.cluster.kill(2)
    first.start()
    first.await_firing(*quiet)
    site.run("alarm", "rule", "delete", "quiet")
    for server in (first, second):
        server.await_firing()


def restart(site):
    server = site.start(GroupingAlertmanager)
    site.raise_in_one_group(server.url())

    print("an alarm clears during an outage")
    server.stop()
    site.report(ROOMS[0], 5)
    site.await_failure()
    server.start()
    site.pager.await_resolved_while_others_fire(ROOMS[0])

    print("the routing is saved during an outage")
    server.stop()
    site.report(ROOMS[1], 5)
    site.await_failure()
    site.run("route", "update", "alarms", "--condition", "severity = 'critical'")
    server.start()
    site.pager.await_resolved_while_others_fire(ROOMS[1])

    print("an alarm clears after a restart that no request has met")
    server.stop()
    server.start()
    site.report(ROOMS[2], 5)
    site.pager.await_resolved_while_others_fire(ROOMS[2])
    site.clear_last_alarm()


def shared(site):
    server = site.start(GroupingAlertmanager)
    for device in ["stays", ROOMS[0]]:
        site.create_endpoint(server.url(), name=device)
        site.run("route", "create", device, "--endpoint", device, "--condition", f"deviceId = '{device}'")
        site.add_room(device)
        site.report(device, 9)
        site.pager.await_alert("firing", device)
    server.stop()
    server.start()
    site.report(ROOMS[0], 5)
    site.pager.await_resolved_while_others_fire(ROOMS[0])


def instances(site):
    first, second = site.start(GroupingAlertmanager), site.start(GroupingAlertmanager)
    link = Forwarder((site.address, 0), (second.host, second.port))
    site.stack.callback(link.close)
    site.raise_in_one_group(first.url(), f"https://{site.address}:{link.port}")

    def await_open(server, *rooms):
        server.await_firing(*(f"too-warm {device}" for device in ["stays", *rooms]))

    print("a frozen instance delays no alarm, and catches up")
    second.process.send_signal(signal.SIGSTOP)
    for number in range(10):
        site.run("alarm", "rule", "create", f"step-{number}", "--when", f"$body.step >= {number}")
    started = time.monotonic()
    for number in range(10):
        site.hub.call("POST", "/devices/stays/messages/events", {"t": 9, "step": number})
        count = number + 2 + len(ROOMS)
        until("the next alert", lambda count=count: len(first.alerts()) == count)
    elapsed = time.monotonic() - started
    print(f"ten alarms took {elapsed:.1f} s")
    assert elapsed < 15, "the hub has waited 2 s for each"
    site.hub.call("POST", "/devices/stays/messages/events", {"t": 9, "step": -1})
    await_open(first, *ROOMS)
    second.process.send_signal(signal.SIGCONT)
    await_open(second, *ROOMS)

    print("an instance learns of a cleared alarm that it missed, also after a save and from new leaders")
    link.point_to(None)
    site.report(ROOMS[0], 5)
    await_open(first, *ROOMS[1:])
    site.run("route", "update", "alarms", "--condition", "severity = 'critical'")
    for node in range(3):
        site.cluster.kill(node)
        site.cluster.start(node)
        site.cluster.await_ready(node)
    site.connect(site.cluster)
    link.point_to((second.host, second.port))
    await_open(second, *ROOMS[1:])

    print("one of two instances restarts")
    second.stop()
    second.start()
    site.report(ROOMS[1], 5)
    await_open(second, ROOMS[2])
    site.pager.await_resolved_while_others_fire(ROOMS[1])

    print("an instance that has failed counts when it is the only one left")
    link.point_to(None)
    site.report(ROOMS[2], 5)
    await_open(first)
    first.stop()
    link.point_to((second.host, second.port))
    await_open(second)
    site.clear_last_alarm()


def failover(site, pair):
    server = site.start(GroupingAlertmanager)
    pair.away.create_standby(pair.home)
    site.raise_in_one_group(server.url())
    for room, options in zip(ROOMS, [[], [], ["--force", "--yes"]], strict=True):
        print(f"an alarm clears during an outage, which ends after `standby promote` with {options}")
        server.stop()
        site.report(room, 5)
        site.await_failure()
        pair.catch_up()
        if options:
            for node in range(len(pair.primary.nodes)):
                pair.primary.kill(node)
        pair.fail_over(*options)
        site.connect(pair.primary)
        server.start()
        site.pager.await_resolved_while_others_fire(room)
    site.clear_last_alarm()


def main():
    binary, folder, address, story = sys.argv[1:]
    stories = {"outage": (outage, 1), "restart": (restart, 1), "shared": (shared, 1), "silences": (silences, 1)}
    stories |= {"cluster": (cluster, 3), "instances": (instances, 3)}
    with contextlib.ExitStack() as stack:
        if story == "failover":
            pair = stack.enter_context(two_sites(binary, folder, address))
            failover(Site(stack, pair.home), pair)
        else:
            run, nodes = stories[story]
            options = ["--nodes", str(nodes), "--partitions", "4", "--first-address", address]
            run(Site(stack, stack.enter_context(contextlib.closing(DevCluster(binary, folder, *options)))))
    print("ok")


if __name__ == "__main__":
    main()
