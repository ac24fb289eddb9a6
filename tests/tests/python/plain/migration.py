"""The users and rules of a mosquitto installation, and the routes of their messages."""

import json
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness import equal, until

# The password "secret", hashed by libargon2 with mosquitto's parameters.
ARGON2ID = (
    "$argon2id$v=19$m=47104,t=1,p=1"
    "$AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8gISIjJCUmJygpKissLS4vMDEyMzQ1Njc4OTo7PD0+Pw"
    "$jN8KVtBuy9rOg+xx4HEO7K//Ei2hf4aegEDgCD4okj4rugUys2dVUsAyHcBFDFrGlWl198NIEs4dtHiTXPgqvA"
)
ACL = """# Moved from mosquitto
user Home Assistant
topic read acl/#
topic deny acl/küche/private

user a+b@example.com
topic write acl/mail

pattern write acl/%u/#
pattern write acl/client-%c
"""


def imported_users_keep_their_names_passwords_and_rules(hub):
    passwords, acl = hub.folder / "acl-passwd", hub.folder / "acl"
    subprocess.run(["mosquitto_passwd", "-c", "-b", passwords, "user", "secret"], check=True)
    pbkdf2 = passwords.read_text().strip().split(":")[1]
    lines = [f"{name}:{pbkdf2}" for name in ("küche", "site/1", "a+b@example.com")]
    passwords.write_bytes("\n".join([*lines, f"Home Assistant:{ARGON2ID}"]).encode())
    command = ["import", "--mosquitto-passwords", passwords, "--mosquitto-acl", acl]
    acl.write_bytes((ACL + "topic raed x").encode())
    assert "line 11" in hub.run(*command, fails=True)
    acl.write_bytes(ACL.replace("\n", "\r\n").encode("utf-8-sig"))
    equal(hub.run(*command), hub.run(*command))

    kitchen = hub.client("küche", password="secret", version=3, client_id="k1")
    kitchen.publish("acl/küche/private", "denied to the reader", retain=True)
    kitchen.publish("acl/küche/state", "retained", retain=True)
    reader = hub.client("Home Assistant", password="secret")
    reader.subscribe("acl/#")
    reader.expect("acl/küche/state", "retained", retain=True)
    kitchen.publish("acl/küche/private", "denied to the reader")
    kitchen.publish("acl/client-k2", "denied to the writer")
    kitchen.publish("acl/client-k1", "own")
    reader.expect("acl/client-k1", "own")
    for name, topic in [("site/1", "acl/site/1/state"), ("a+b@example.com", "acl/mail")]:
        hub.client(name, password="wrong", connack=0x86)
        hub.client(name, password="secret", version=3, client_id="c").publish(topic, name)
        reader.expect(topic, name)
        hub.client(name, password="secret", port=1883).publish(topic, "without TLS")
        reader.expect(topic, "without TLS")


def a_disabled_device_keeps_its_credentials(hub):
    name = hub.device("paused", "unrestricted")
    before = hub.rest("GET", f"/devices/{name}")
    device = hub.client(name)
    hub.run("device", "disable", name, "--reason", "moved")
    device.closed()
    hub.client(name, connack=0x87)
    hub.run("device", "enable", name)
    hub.client(name).close()
    equal(hub.rest("GET", f"/devices/{name}")["authentication"], before["authentication"])


def routes_read_undeclared_json_and_keep_the_topic(hub):
    bodies = {}

    class Endpoint(BaseHTTPRequestHandler):
        def do_POST(self):
            bodies.setdefault(self.path, self.rfile.read(int(self.headers["Content-Length"])).decode())
            self.send_response(204)
            self.end_headers()

    with ThreadingHTTPServer((hub.nodes[0], 0), Endpoint) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        for kind in ("http", "influxdb"):
            url = f"http://{hub.nodes[0]}:{server.server_port}/{kind}"
            hub.run("endpoint", "create", kind, kind, "--url", url, "--start-at", "earliest")
            hub.run("route", "create", kind, "--endpoint-name", kind, "--condition", "$body.routed > 20")
        device = hub.client(hub.device("routed", "device"), version=3)
        device.publish("routed/cold", '{"routed":10}')
        device.publish("routed/warm", '{"routed":30}')
        until("both endpoints", lambda: len(bodies) == 2)
        server.shutdown()
    equal(json.loads(bodies["/http"])["data"]["body"], {"routed": 30})
    assert bodies["/influxdb"].startswith("telemetry,deviceId=routed,topic=routed/warm routed=30 "), bodies


STORIES = [
    imported_users_keep_their_names_passwords_and_rules,
    a_disabled_device_keeps_its_credentials,
    routes_read_undeclared_json_and_keep_the_topic,
]
