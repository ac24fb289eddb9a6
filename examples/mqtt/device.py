"""A thermostat with a plain MQTT client and no Azure SDK. Runs until Ctrl-C."""

import base64
import contextlib
import hmac
import json
import os
import sys
import time
from urllib.parse import quote

from paho.mqtt.client import Client, MQTTMessage

FIELDS = dict(field.split("=", 1) for field in os.environ["DEVICE_CONNECTION_STRING"].split(";"))
HOST, DEVICE, KEY = FIELDS["HostName"], FIELDS["DeviceId"], FIELDS["SharedAccessKey"]


def sas_token(lifetime_seconds: int) -> str:
    resource = quote(f"{HOST}/devices/{DEVICE}", safe="")
    expiry = int(time.time()) + lifetime_seconds
    digest = hmac.digest(base64.b64decode(KEY), f"{resource}\n{expiry}".encode(), "sha256")
    signature = quote(base64.b64encode(digest), safe="")
    return f"SharedAccessSignature sr={resource}&sig={signature}&se={expiry}"


def sign_in(client: Client, *_: object) -> None:
    client.username_pw_set(f"{HOST}/{DEVICE}/?api-version=2021-04-12", sas_token(3600))


def on_connect(client: Client, _data: None, _flags: object, code: int) -> None:
    if code == 5:
        sys.exit("not authorized: the node's log has the reason")
    if code != 0:
        return  # the client retries
    filters = [
        f"devices/{DEVICE}/messages/devicebound/#",
        "$iothub/methods/POST/#",
        "$iothub/twin/PATCH/properties/desired/#",
        "$iothub/twin/res/#",
    ]
    client.subscribe([(topic_filter, 1) for topic_filter in filters])


def on_subscribe(client: Client, *_: object) -> None:
    client.publish("$iothub/twin/GET/?$rid=get")
    properties = "$.ct=application%2Fjson&$.ce=utf-8&room=kitchen"
    client.publish(f"devices/{DEVICE}/messages/events/{properties}", json.dumps({"temperature": 21.5}), qos=1)


def report_interval(client: Client, interval: float | None) -> None:
    if interval is not None:
        client.publish("$iothub/twin/PATCH/properties/reported/?$rid=report", json.dumps({"interval": interval}))
        print("interval", interval)


def on_message(client: Client, _data: None, message: MQTTMessage) -> None:
    topic = message.topic
    if topic.startswith("devices/"):
        print("message", message.payload.decode())
    elif topic.startswith("$iothub/methods/POST/"):
        name, request_id = topic.removeprefix("$iothub/methods/POST/").split("/?$rid=")
        print("method", name)
        status, body = (200, {"rebooting": True}) if name == "reboot" else (404, {"error": "unknown method"})
        client.publish(f"$iothub/methods/res/{status}/?$rid={request_id}", json.dumps(body))
    elif topic.startswith("$iothub/twin/PATCH/"):
        report_interval(client, json.loads(message.payload).get("interval"))
    elif topic == "$iothub/twin/res/200/?$rid=get":
        report_interval(client, json.loads(message.payload)["desired"].get("interval"))


def main() -> None:
    client = Client(client_id=DEVICE)
    client.tls_set(os.environ.get("SSL_CERT_FILE"))
    sign_in(client)
    # The hub disconnects when the token expires, so each reconnect gets a new one.
    client.on_disconnect = sign_in
    client.on_connect = on_connect
    client.on_subscribe = on_subscribe
    client.on_message = on_message
    client.connect(HOST, 8883)
    client.loop_forever()


with contextlib.suppress(KeyboardInterrupt):
    main()
