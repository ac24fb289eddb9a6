"""Alarms reach a real SMTP server, and mocks of chats.

notifications.py ROOST FOLDER ADDRESS
"""

import email
import email.policy
import json
import sys
import tempfile
import threading
import time
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from dev_cluster import TIMEOUT, DevCluster, token, until
from provisioning_client import Hub

sys.path.insert(0, str(Path(__file__).parents[3] / "chaos/targets"))
from server import PASSWORD, USER, WRONG, Target  # noqa: E402

SECRET = "Xk29fWq"
LABEL = "Meat <!channel> @all ``` [a](https://evil.example)\r\nBcc: thief@example.com"


class Smtp(Target):
    mode = "none"

    def command(self):
        script = Path(__file__).with_name("smtp_server.py")
        return ["/usr/bin/python3", script, self.host, str(self.port), self.mode, USER, PASSWORD]

    def options(self):
        address = f"{self.host}:{self.port}"
        url = {"none": f"smtp://{address}?tls=none", "starttls": f"smtp://{address}", "tls": f"smtps://{address}"}
        login = [] if self.mode == "none" else ["--username", USER, "--password", PASSWORD, "--ca-certificate", self.ca]
        return ["--url", url[self.mode], "--from", "Roost <roost@example.com>", *login]

    def mails(self, recipient):
        paths = sorted(self.folder.glob("mail/new/*"), key=lambda it: it.stat().st_mtime)
        mails = (email.message_from_bytes(it.read_bytes(), policy=email.policy.default) for it in paths)
        return [mail for mail in mails if mail["X-RcptTo"] == recipient]

    def alarms(self, recipient):
        """Returns the state and the device of each line of each mail."""
        lines = (line.split() for mail in self.mails(recipient) for line in mail.get_content().splitlines())
        return sorted((words[0], words[words.index("warning") + 2]) for words in lines)


class Chat(ThreadingHTTPServer):
    """Keeps each request by the first part of its path. Answers with `status`, and echoes the path."""

    status = 200

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"])).decode()
            status = self.server.status
            if status == 200:
                self.server.requests[self.path.split("/")[1]] = (self.path, self.headers, body)
            self.send_response_only(status)
            self.end_headers()
            self.wfile.write(f"no hook {self.path} named {self.path[-len(SECRET):]}".encode())

    def __init__(self, address):
        super().__init__((address, 0), self.Handler)
        self.requests = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def url(self, name):
        return "http://{}:{}/{}/{}?sig={}".format(*self.server_address, name, SECRET, SECRET)


class Notifications(unittest.TestCase):
    """Each test has its own endpoints and devices. The hub has one partition, and so sends one batch at a time."""

    maxDiff = None

    @classmethod
    def setUpClass(cls):
        binary, folder, cls.address = sys.argv[1:]
        cls.cluster = DevCluster(binary, folder, "--nodes", "3", "--partitions", "1", "--first-address", cls.address)
        cls.addClassCleanup(cls.cluster.close)
        cls.hub = Hub(cls.cluster.owner, cls.address)
        cls.roost = cls.cluster.run
        cls.roost("measurement", "set", "temperature", "--path", "t", "--unit", "°C")
        cls.roost("alarm", "rule", "create", "too-warm", "--when", "measurement('temperature') > 8")

    def tearDown(self):
        """Keeps the test's alarms from escalating in a later one."""
        for device in {alarm["deviceId"] for alarm in self.hub.call("GET", "/alarms")["alarms"]}:
            self.roost("alarm", "ack", device)

    def smtp(self, mode="none"):
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="roost-mail-"))
        server = Smtp(Path(folder), self.address, self.cluster.folder)
        server.mode = mode
        self.addCleanup(server.kill)
        server.begin()
        return server

    def route(self, kind, name, *options):
        self.roost("endpoint", "create", kind, name, *options)
        self.addCleanup(self.roost, "endpoint", "delete", name, "--force", "--yes")
        self.roost("route", "create", name, "--endpoint-name", name)

    def send(self, device, temperature, **tags):
        if not self.hub.find(f"/devices/{device}"):
            self.hub.call("PUT", f"/devices/{device}", {})
            self.hub.call("PATCH", f"/twins/{device}", {"tags": tags})
        self.post(device, {"t": temperature})
        is_warm = temperature > 8
        until("the alarm", lambda: bool(self.hub.call("GET", f"/alarms?device={device}")["alarms"]) == is_warm)

    def post(self, device, body):
        headers = {"Authorization": token(self.hub.name, self.hub.parts["SharedAccessKey"], "iothubowner")}
        url = f"https://{self.hub.via}/devices/{device}/messages/events"
        self.hub.session.post(url, json=body, headers=headers, timeout=TIMEOUT).raise_for_status()

    def restart_each_node(self):
        for node in range(3):
            self.cluster.kill(node)
            self.cluster.start(node)
            self.cluster.await_ready(node)

    def await_status(self, endpoint, text):
        return until(text, lambda: text in (shown := self.roost("endpoint", "show", endpoint, "--json")) and shown)

    def await_delivery(self):
        def backlogs():
            endpoints = self.hub.call("GET", "/admin/routing/health")["value"]
            running = [it for it in endpoints if not it.get("isPaused")]
            return [partition["backlog"] for it in running for partition in it["partitions"]]

        until("an empty backlog", lambda: not any(backlogs()))

    def test_a_mail_arrives_in_each_tls_mode(self):
        servers = [self.smtp(mode) for mode in ("none", "starttls", "tls")]
        for server in servers:
            links = ["--time-zone", "Asia/Tokyo", "--dashboard-url", "https://roost.example"]
            self.route("mail", server.mode, *server.options(), "--to", "ops@example.com,test@example.com", *links)
        self.send("shop-7", 9.5, label=LABEL)
        self.send("brief", 20)
        self.send("brief", 4)
        self.await_delivery()
        for server in servers:
            (mail,) = server.mails("ops@example.com")
            self.assertRegex(mail["Subject"], r"^\[roost\] too-warm: Meat .* and 1 more$")
            self.assertEqual((mail["Bcc"], mail["Auto-Submitted"]), (None, "auto-generated"))
            raised, cleared, link = mail.get_content().splitlines()
            self.assertRegex(raised, r"^RAISED .* JST  warning   too-warm  Meat .* \(shop-7\)  temperature 9.5 °C$")
            self.assertRegex(cleared, r"^CLEARED .* too-warm  brief  temperature 20(.0)? °C  after \d+ seconds?$")
            self.assertEqual(link, "https://roost.example/#/alarms")
            self.roost("endpoint", "test", server.mode)
            self.roost("endpoint", "test", server.mode, "--send")
            self.assertEqual(server.mails("test@example.com")[1]["Subject"], "[roost] Test")

    def test_a_tag_names_recipients_who_get_only_their_devices_and_only_once(self):
        server = self.smtp()
        (server.folder / "busy").touch()
        recipients = ["--to", "ops@example.com", "--to-tag", "on-call", "--domains", "example.com"]
        self.route("mail", "shops", *server.options(), *recipients)
        contacts = {
            "north": "ann@example.com; busy@example.com",
            "south": ["zoe@example.com", "unknown@example.com"],
            "abroad": "eve@example.org",
        }
        for device, contact in contacts.items():
            self.send(device, 9, **{"on-call": contact})
        self.hub.call("PATCH", "/twins/north", {"tags": {"on-call": "later@example.com"}})
        self.await_status("shops", "mailbox busy")
        until("the mail after the busy one", lambda: server.mails("zoe@example.com"))
        (server.folder / "busy").unlink()
        self.await_delivery()
        expected = {"ops": sorted(contacts), "ann": ["north"], "busy": ["north"], "zoe": ["south"], "later": []}
        found = {name: [device for _, device in server.alarms(f"{name}@example.com")] for name in expected}
        self.assertEqual((found, server.mails("eve@example.org")), (expected, []))
        self.await_status("shops", "in the tag of the device abroad is outside the endpoint's domains")

    def test_a_wrong_password_and_a_refusing_server_leave_the_alarms_waiting(self):
        server, plain = self.smtp("starttls"), self.smtp()
        self.route("mail", "ops", *server.options(), "--to", "unknown@example.com")
        self.roost("endpoint", "update", "ops", "--password", WRONG)
        self.send("waiting", 9)
        self.assertNotIn(WRONG, self.await_status("ops", "the login failed"))
        self.roost("endpoint", "update", "ops", "--password", PASSWORD)
        self.await_status("ops", "no such mailbox")
        self.roost("endpoint", "update", "ops", "--url", f"smtp://{plain.host}:{plain.port}", "--password", PASSWORD)
        self.await_status("ops", "does not offer STARTTLS")
        self.roost("endpoint", "update", "ops", *server.options(), "--to", "ops@example.com")
        self.await_delivery()
        self.assertEqual(server.alarms("ops@example.com"), [("RAISED", "waiting")])

    def test_each_chat_gets_its_format_and_no_url_is_shown(self):
        chat = Chat(self.address)
        self.addCleanup(chat.server_close)
        self.addCleanup(chat.shutdown)
        chat.status = 400
        formats = {"slack": [], "teams": [], "telegram": ["--chat-id", "-1001"], "text": ["--token", PASSWORD]}
        for name, options in formats.items():
            self.route("chat", name, "--url", chat.url(name), "--format", name, *options)
        self.send("chatty", 9, label=f"🧊 {LABEL}")
        shown = [self.await_status("slack", "no hook"), json.dumps(self.hub.call("GET", "/admin/routing"))]
        chat.status = 200
        self.await_delivery()
        shown += [self.roost("events", "--since", "10m", "--json")]
        shown += [it.read_text() for it in self.cluster.folder.glob("*.log")]
        self.assertEqual([it for it in shown if SECRET in it], [])

        paths, headers, bodies = zip(*(chat.requests[name] for name in formats), strict=True)
        self.assertEqual(list(paths), [f"/{name}/{SECRET}?sig={SECRET}" for name in formats])
        slack, teams, telegram, text = *map(json.loads, bodies[:3]), bodies[3]
        self.assertNotRegex(text, r"[<@`\r]|://|evil\.example")
        self.assertEqual((len(text.splitlines()), headers[3]["Authorization"]), (2, f"Bearer {PASSWORD}"))
        self.assertEqual(slack["text"], f"```\n{text}\n```")
        blocks = teams["attachments"][0]["content"]["body"]
        self.assertEqual([block["inlines"][0]["text"] for block in blocks], text.splitlines())
        entity = {"type": "pre", "offset": 0, "length": len(text.encode("utf-16-le")) // 2}
        self.assertEqual((telegram["chat_id"], telegram["text"], telegram["entities"]), ("-1001", text, [entity]))

    def test_an_average_includes_the_readings_before_a_failover(self):
        server = self.smtp()
        self.route("mail", "pumps", *server.options(), "--to", "ops@example.com")
        self.roost("measurement", "set", "flow", "--path", "flow", "--unit", "°C")
        self.hub.call("PUT", "/devices/pump", {})
        self.post("pump", {"flow": 40})
        self.roost("alarm", "rule", "create", "hot", "--when", "avg('flow', '15m') > 55")
        self.post("pump", {"flow": 60})
        self.restart_each_node()
        self.post("pump", {"flow": 66})
        (mail,) = until("the mail", lambda: server.mails("ops@example.com"))
        self.assertRegex(mail.get_content(), r"^RAISED .* hot  pump  avg flow over 15m 55.33 °C")
        self.assertIn("hot", self.roost("measurement", "delete", "flow", fails=True))
        self.roost("hub", "set", "retention.age=2h")
        error = self.roost("alarm", "rule", "create", "daily", "--when", "avg('flow', '3h') > 55", fails=True)
        self.assertIn("retention.age is 2h", error)

    def test_a_recurring_mute_withholds_alarms_only_in_its_hours(self):
        server = self.smtp()
        self.route("mail", "doors", *server.options(), "--to", "ops@example.com")
        hour = (time.gmtime().tm_hour + 9) % 24
        for device, start in {"open-now": hour - 1, "open-later": hour + 3}.items():
            self.hub.call("PUT", f"/devices/{device}", {})
            hours = f"{start % 24}:00-{(start + 4) % 24}:00"
            self.roost("alarm", "mute", device, "--hours", hours, "--time-zone", "Asia/Tokyo")
            self.send(device, 9)
        self.await_delivery()
        self.assertEqual(server.alarms("ops@example.com"), [("RAISED", "open-later")])
        now, later = self.hub.call("GET", "/alarms/mutes")[-2:]
        self.assertEqual((int(now["until"][11:13]), later.get("until")), ((hour + 3 - 9) % 24, None))
        self.assertIn("never closes", self.roost("alarm", "mute", "open-now", "--hours", "00:00-24:00", fails=True))
        self.roost("device", "delete", "open-now", "open-later", "--yes")
        self.assertNotIn("open-", self.roost("alarm", "mutes"))
        until("the end of their alarms", lambda: not self.hub.call("GET", "/alarms?devicePrefix=open-")["alarms"])

    def test_an_invalid_endpoint_changes_nothing(self):
        before = self.hub.call("GET", "/admin/routing")
        mail = {"--url": f"smtp://{self.address}:9", "--from": "a@example.com", "--to": "b@example.com"}
        for changes, cause in [
            ({"--to": "b@example.com\nBcc: c@example.com"}, "is not a mail address"),
            ({"--time-zone": "Europe/Berln"}, "Europe/Berln"),
            ({"--repeat": "1m"}, "repeat must be a duration from 5m"),
            ({"--to-tag": "contact"}, "toTag needs domains"),
            ({"--to-tag": "a b", "--domains": "any"}, "toTag must be the name of a tag"),
            ({"--url": f"smtp://{self.address}:9?tls=none", "--username": USER}, "cannot be used with tls=none"),
            ({"--format": "slack"}, "format is not valid"),
        ]:
            options = [word for pair in (mail | changes).items() for word in pair]
            self.assertIn(cause, self.roost("endpoint", "create", "mail", "bad", *options, fails=True))
        self.assertEqual(self.hub.call("GET", "/admin/routing"), before)
        self.route("mail", "good", *(word for pair in mail.items() for word in pair))
        error = self.roost("route", "update", "good", "--source", "DeviceMessages", fails=True)
        self.assertIn("takes only alarms", error)

    def test_nothing_is_lost_with_the_leader_and_only_unacknowledged_alarms_escalate(self):
        server = self.smtp()
        self.route("mail", "first", *server.options(), "--to", "first@example.com")
        self.route("mail", "second", *server.options(), "--to", "second@example.com", "--after", "10s")
        self.route("mail", "paused", *server.options(), "--to", "paused@example.com", "--after", "1s")
        self.roost("endpoint", "pause", "paused")
        self.hub.call("PUT", "/devices/muted", {})
        mute = json.loads(self.roost("alarm", "mute", "muted", "--for", "1h", "--json"))
        server.kill()
        for device in ("muted", "seen", "ended", "ignored"):
            self.send(device, 9)
        self.roost("alarm", "ack", "seen")
        self.send("ended", 4)
        self.await_status("first", "cannot connect")
        self.restart_each_node()
        server.start()
        until("the escalation", lambda: server.alarms("second@example.com"))
        self.await_delivery()
        expected = [("CLEARED", "ended"), ("RAISED", "ignored"), ("RAISED", "seen")]
        self.assertEqual(server.alarms("first@example.com"), expected)
        self.assertEqual(server.alarms("second@example.com"), [("OPEN", "ignored")])

        print("an alarm that a mute has withheld escalates by the time of its event")
        unmuted_at = time.monotonic()
        self.roost("alarm", "unmute", mute["id"])
        self.send("ignored", 4)
        expected = [("CLEARED", "ignored"), ("OPEN", "ignored"), ("OPEN", "muted")]
        until("both mails", lambda: server.alarms("second@example.com") == expected, 2 * TIMEOUT)
        self.assertGreater(time.monotonic() - unmuted_at, 10)
        self.assertEqual(server.mails("paused@example.com"), [])


if __name__ == "__main__":
    assert unittest.main(argv=sys.argv[:1], exit=False).result.wasSuccessful()
    print("ok")
