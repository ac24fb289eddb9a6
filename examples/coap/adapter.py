"""An adapter from CoAP to the hub: `POST coap://ADAPTER/SENSOR` becomes an event of the device SENSOR.

The adapter connects as a gateway, and answers a sensor only after the hub has stored its message.
It does not authenticate sensors, so it listens on loopback unless --listen names a network that you trust.

    pip install aiocoap==0.4.17 paho-mqtt==1.6.1
    roost profile set coap --file examples/coap/profile.json
    roost device create coap-1 --profile coap
    MQTT_PASSWORD=... ROOST_CA=roost-data/ca.pem python examples/coap/adapter.py --hub 127.0.0.1 --user coap-1
    aiocoap-client -m POST --payload '{"t": 20}' coap://127.0.0.1/sensor-1
"""

import argparse
import asyncio
import os
import re
from typing import Any, cast

import aiocoap  # type: ignore[import-untyped]
import aiocoap.resource  # type: ignore[import-untyped]
import paho.mqtt.client as mqtt

ACKNOWLEDGEMENT_TIMEOUT = 30
DEVICE_ID = re.compile(r"[A-Za-z0-9._:-]{1,128}")
# The reason codes of PUBACK in MQTT 5.
RESPONSES = {0x00: aiocoap.CHANGED, 0x87: aiocoap.FORBIDDEN, 0x97: aiocoap.TOO_MANY_REQUESTS}


class Gateway(mqtt.Client):
    """The adapter's connection to the hub."""

    def __init__(self, user: str) -> None:
        super().__init__(protocol=mqtt.MQTTv5)
        self.user = user
        self.events = asyncio.get_running_loop()
        self.waiting: dict[int, asyncio.Future[int]] = {}
        self.tls_set(os.environ.get("ROOST_CA"))
        self.username_pw_set(user, os.environ["MQTT_PASSWORD"])
        self.max_queued_messages_set(1000)

    def _handle_pubackcomp(self, cmd: str) -> Any:
        # paho 1.6 parses the reason code of PUBACK, and does not pass it to on_publish.
        packet = cast(bytes, self._in_packet["packet"])
        code = packet[2] if len(packet) > 2 else 0
        self.events.call_soon_threadsafe(self.acknowledged, int.from_bytes(packet[:2], "big"), code)
        return super()._handle_pubackcomp(cmd)

    def acknowledged(self, packet_id: int, code: int) -> None:
        answer = self.waiting.get(packet_id)
        if answer and not answer.done():
            answer.set_result(code)

    async def forward(self, sensor: str, payload: bytes) -> int:
        """Publishes for a sensor, and returns the hub's reason code."""
        packet_id = self.publish(f"coap/{self.user}/{sensor}", payload, qos=1).mid
        self.waiting[packet_id] = self.events.create_future()
        try:
            return await asyncio.wait_for(self.waiting[packet_id], ACKNOWLEDGEMENT_TIMEOUT)
        finally:
            del self.waiting[packet_id]


class Sensors(aiocoap.resource.Resource):  # type: ignore[misc]
    def __init__(self, gateway: Gateway) -> None:
        super().__init__()
        self.gateway = gateway

    async def render_post(self, request: aiocoap.Message) -> aiocoap.Message:
        sensor = "/".join(request.opt.uri_path)
        if not DEVICE_ID.fullmatch(sensor):
            return aiocoap.Message(code=aiocoap.BAD_REQUEST, payload=b"the path must be a device id")
        try:
            code = await self.gateway.forward(sensor, request.payload)
        except TimeoutError:
            return aiocoap.Message(code=aiocoap.GATEWAY_TIMEOUT)
        return aiocoap.Message(code=RESPONSES.get(code, aiocoap.BAD_GATEWAY))


async def main() -> None:
    parser = argparse.ArgumentParser(description="Forwards CoAP requests to the hub.")
    parser.add_argument("--hub", required=True, help="the hub's host name")
    parser.add_argument("--user", required=True, help="the adapter's device id")
    parser.add_argument("--listen", default="127.0.0.1", help="the address for CoAP")
    arguments = parser.parse_args()
    gateway = Gateway(arguments.user)
    gateway.on_connect = lambda _client, _data, _flags, code, _properties: print(f"hub: {code}", flush=True)
    await aiocoap.Context.create_server_context(Sensors(gateway), bind=(arguments.listen, 5683), transports=["udp6"])
    print(f"listening on coap://{arguments.listen}", flush=True)
    gateway.connect(arguments.hub, 8883)
    gateway.loop_start()
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main())
