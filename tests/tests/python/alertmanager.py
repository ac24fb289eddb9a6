"""Alarms reach a mailbox through Debian's Alertmanager, also when it restarts.

    alertmanager.py ROOST FOLDER ADDRESS outage|cluster
"""

import base64
import contextlib
import json
import mailbox
import re
import ssl
import sys
import tempfile
import urllib.request
from pathlib import Path

from dev_cluster import DevCluster, until
from provisioning_client import Hub

ROOT = Path(__file__).parents[3]
sys.path.insert(0, str(ROOT / "chaos/targets"))
from server import PASSWORD, USER, WRONG, Target, program  # noqa: E402

PASSWORD_BCRYPT = "$2b$04$tVacE2TMFujfX7R.uBE6k.M.Z4yh2jODCGpFLkpjdP3jFhMZIxaZ."
# Longer than the interval at which the hub repeats open alarms, plus its longest backoff.
ROUND_TIMEOUT = 240


class Smtp(Target):
    def command(self):
        handler = ["--class", "aiosmtpd.handlers.Mailbox", self.folder / "mail"]
        return ["/usr/bin/python3", "-m", "aiosmtpd", "--nosetuid", "--listen", f"{self.host}:{self.port}", *handler]

    def await_mail(self, *words):
        def find():
            subjects = (" ".join(mail["Subject"].split()) for mail in mailbox.Maildir(self.folder / "mail"))
            return next((subject for subject in subjects if all(word in subject for word in words)), None)

        print(until(f"a mail with {words}", find, ROUND_TIMEOUT))


class Alertmanager(Target):
    """Runs with TLS, a password, and the configuration of the guide."""

    smtp = None
    group_by = "alertname, device"

    def command(self):
        guide = (ROOT / "docs/guides/alertmanager.md").read_text()
        config = re.search(r"```yaml\n(.*?)```", guide, re.S)[1]
        config = config.replace("localhost:25", f"{self.smtp.host}:{self.smtp.port}")
        grouping = f"group_by: [{self.group_by}]\n  group_wait: 0s\n  group_interval: 1s"
        config = re.sub(r"group_by: .*", grouping, config)
        (self.folder / "alertmanager.yml").write_text(config)
        web = {
            "tls_server_config": {"cert_file": str(self.certificate), "key_file": str(self.key)},
            "basic_auth_users": {USER: PASSWORD_BCRYPT},
        }
        (self.folder / "web.yml").write_text(json.dumps(web))
        return [
            program("prometheus-alertmanager"),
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

    def alerts(self):
        login = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
        request = urllib.request.Request(f"{self.url()}/api/v2/alerts", headers={"Authorization": f"Basic {login}"})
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


class Site:
    def __init__(self, stack, binary, folder, address, nodes):
        options = ["--nodes", str(nodes), "--partitions", "4", "--first-address", address]
        self.stack, self.address = stack, address
        self.cluster = stack.enter_context(contextlib.closing(DevCluster(binary, folder, *options)))
        self.run = self.cluster.run
        self.hub = Hub(self.cluster.owner, address)
        self.smtp = self.start(Smtp)
        self.run("alarm", "rule", "create", "too-warm", "--when", "$body.t > 8", "--severity", "critical")

    def start(self, kind):
        folder = Path(self.stack.enter_context(tempfile.TemporaryDirectory(prefix="roost-alertmanager-")))
        server = kind(folder, self.address, self.cluster.folder)
        server.smtp = getattr(self, "smtp", None)
        self.stack.callback(server.kill)
        server.start()
        return server

    def create_endpoint(self, *servers):
        login = ["--username", USER, "--password", PASSWORD, "--ca-certificate", self.cluster.ca]
        urls = ",".join(server.url() for server in servers)
        self.run("endpoint", "create", "alertmanager", "on-call", "--url", urls, *login)

    def add_room(self, device, site="north"):
        self.hub.call("PUT", f"/devices/{device}", {})
        self.hub.call("PATCH", f"/twins/{device}", {"tags": {"site": site}})

    def report(self, device, temperature):
        """Sends a reading, and waits until the hub has raised or cleared the alarm."""
        self.hub.call("POST", f"/devices/{device}/messages/events", {"t": temperature})
        path = f"/alarms?rule=too-warm&device={device}"
        until("the alarm", lambda: bool(self.hub.call("GET", path)["alarms"]) == (temperature > 8))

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


def outage(site):
    server = site.start(Alertmanager)
    for device in ["early", "ends", "brief", "late"]:
        site.add_room(device)
    site.add_room("elsewhere", "south")
    site.report("early", 9.5)
    site.report("elsewhere", 9.5)
    site.create_endpoint(server)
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

    site.run("endpoint", "test", "on-call", "--send")
    site.smtp.await_mail("FIRING", "RoostEndpointTest")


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
    site.create_endpoint(first, second)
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


def main():
    binary, folder, address, story = sys.argv[1:]
    run, nodes = {"outage": (outage, 1), "cluster": (cluster, 3)}[story]
    with contextlib.ExitStack() as stack:
        run(Site(stack, binary, folder, address, nodes))
    print("ok")


if __name__ == "__main__":
    main()
