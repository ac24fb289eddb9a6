"""A webhook that checks signatures with the library of Standard Webhooks, and events with that of CloudEvents."""

import json
import ssl
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from server import MAX_BYTES, PASSWORD, WRONG, Target, arrival, fault

SIGNING_KEY = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3"
APPENDING = threading.Lock()


class Webhook(Target):
    kind = "http"

    def command(self):
        return [sys.executable, __file__, self.host, str(self.port)]

    def url(self, path="in"):
        return f"https://{self.host}:{self.port}/{path}?code={PASSWORD}"

    def endpoint(self):
        return {"url": self.url(), "token": PASSWORD, "signingKey": SIGNING_KEY} | self.trust()

    def faults(self):
        return [
            fault({"token": WRONG}, "Unauthorized", "401 Unauthorized: Bearer **** is wrong"),
            fault({"signingKey": WRONG}, "Unauthorized", "403"),
            fault({"url": self.url("elsewhere")}, "NotFound", "404"),
            fault({"url": self.url("busy")}, "Throttled", "429"),
            fault({"url": f"https://{self.host}:{self.free_port()}/"}, "Transient", "Connection refused"),
            fault({"caCertificate": None}, "Transient", "UnknownIssuer"),
        ]

    def relax(self):
        """From now on it takes the bodies that it has refused as invalid."""
        (self.folder / "lenient").touch()

    def read(self):
        lines = (self.folder / "events").read_text().split("\n")[:-1] if (self.folder / "events").exists() else []
        events = [json.loads(line) for line in lines if line.endswith("}\t")]
        return [
            arrival(event["subject"].removeprefix("devices/"), json.dumps(event["data"]["body"]), event["data"]["properties"])
            for event in events
        ]


class BatchedWebhook(Webhook):
    def endpoint(self):
        return super().endpoint() | {"maxBatchSize": 100}

    def faults(self):
        return []


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        status, text = self.take(self.rfile.read(int(self.headers["content-length"])))
        self.send_response(status)
        self.send_header("content-length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def take(self, body: bytes) -> tuple[int, str]:
        if self.path != f"/in?code={PASSWORD}":
            return (429 if self.path.startswith("/busy") else 404), ""
        if self.headers["authorization"] != f"Bearer {PASSWORD}":
            return 401, f"{self.headers['authorization']} is wrong"
        try:
            standardwebhooks.Webhook(SIGNING_KEY).verify(body, dict(self.headers))
        except standardwebhooks.WebhookVerificationError as error:
            return 403, str(error)
        is_batch = self.headers["content-type"].startswith("application/cloudevents-batch+json")
        lines = [json.dumps(event) for event in (json.loads(body) if is_batch else [json.loads(body)])]
        if max(map(len, lines)) > MAX_BYTES:
            return 413, "too large"
        if any('"crash": true' in line for line in lines):
            return 500, "cannot handle it"
        if any('"invalid": true' in line for line in lines) and not Path("lenient").exists():
            return 422, "invalid reading"
        for line in lines:
            assert json.loads(line)["data"]["systemProperties"]["iothub-connection-device-id"]
            is_alarm = json.loads(line)["data"]["properties"].get("opType") in ("alarmRaised", "alarmCleared")
            expected = "Roost.deviceAlarmEvents" if is_alarm else "Microsoft.Devices.DeviceTelemetry"
            assert JSONFormat().read(None, line).get_type() == expected
        # The tab ends a whole line; a killed server may leave half of one.
        with APPENDING, open("events", "a") as events:
            events.write("".join(f"\n{line}\t\n" for line in lines))
        return 200, ""


if __name__ == "__main__":
    import standardwebhooks
    from cloudevents.core.formats.json import JSONFormat

    server = ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("server.pem", "server-key.pem")
    server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.socket.listen(128)
    server.serve_forever()
