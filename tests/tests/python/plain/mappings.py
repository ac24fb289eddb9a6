"""Topics that stand for twins, methods and children."""

import asyncio
import json
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import aiocoap
from harness import REPOSITORY, background, equal, until


def reported(hub, device):
    return hub.rest("GET", f"/twins/{device}")["properties"]["reported"]


def desire(hub, device, **values):
    hub.rest("PATCH", f"/twins/{device}", {"properties": {"desired": values}})


def invoke(hub, device, name, answer):
    call = {"methodName": name, "payload": {"delay": 5}, "responseTimeoutInSeconds": 60}
    with ThreadPoolExecutor() as pool:
        result = pool.submit(hub.rest, "POST", f"/twins/{device}/methods", call, node=1)
        answer()
        return result.result()


def topics_reach_the_twin(hub):
    rights = ["tw/{device}/#"]
    mapped = [{"topic": "tw/{device}/state", "path": "a.b"}, {"topic": "tw/{device}/all", "path": ""}]
    hub.profile("twin", publish=rights, subscribe=rights, reported=mapped, desired="tw/{device}/desired")
    device = hub.client(hub.device("tw", "twin"), version=3)
    device.publish("tw/tw/state", "ON")
    device.publish("tw/tw/all", '{"count": 3}')
    twin = reported(hub, "tw")
    equal((twin["a"], twin["count"]), ({"b": "ON"}, 3))
    device.publish("tw/tw/state", '{"no.dots": 1}')
    hub.trouble("tw", "tw/tw/state", "not in the twin")

    desire(hub, "tw", x=1)
    device.subscribe("tw/tw/desired")
    equal(json.loads(device.next().payload), {"x": 1, "$version": 2})
    desire(hub, "tw", y=2)
    equal(json.loads(device.next().payload), {"y": 2, "$version": 3})


def methods_are_answered_by_topic_or_by_correlation_data(hub):
    rights = {"publish": ["r/{device}/#"], "subscribe": ["c/{device}/#"]}
    hub.profile("calls-3", **rights, methods={"request": "c/{device}/{method}/{rid}", "response": "r/{device}/{rid}"})
    hub.profile("calls-5", **rights, methods={"request": "c/{device}/{method}", "response": "r/{device}"})
    old, new = hub.client(hub.device("m3", "calls-3"), version=3), hub.client(hub.device("m5", "calls-5"))
    old.subscribe("c/m3/#")
    new.subscribe("c/m5/reboot")

    def answer_old():
        request = old.next()
        *_, name, rid = request.topic.split("/")
        equal((name, json.loads(request.payload)), ("reboot", {"delay": 5}))
        old.publish(f"r/m3/{rid}", "done")

    def answer_new():
        request = new.next().properties
        fields = {"CorrelationData": request.CorrelationData, "UserProperty": [("status", "202")]}
        new.publish(request.ResponseTopic, '{"a": 1}', **fields)

    equal(invoke(hub, "m3", "reboot", answer_old), {"status": 200, "payload": "done"})
    equal(invoke(hub, "m5", "reboot", answer_new), {"status": 202, "payload": {"a": 1}})
    equal(invoke(hub, "m5", "other", lambda: None)["status"], 501)


def a_response_to_a_call_of_an_earlier_connection_answers_nothing(hub):
    methods = {"request": "c/{device}/{method}/{rid}", "response": "r/{device}/{rid}"}
    hub.profile("calls-late", publish=["r/{device}/#"], subscribe=["c/{device}/#"], methods=methods)
    name, stale = hub.device("late", "calls-late"), []
    for node in (0, 0, 1):
        device = hub.client(name, node, version=3)
        device.subscribe("c/late/#")

        def answer(device=device):
            rid = device.next().topic.split("/")[-1]
            for earlier in stale:
                device.publish(f"r/late/{earlier}", "stale")
            device.publish(f"r/late/{rid}", "own")
            stale.append(rid)

        equal(invoke(hub, name, "m", answer)["payload"], "own")
        device.close()


def is_connected(hub, device):
    return hub.rest("GET", f"/devices/{device}")["connectionState"] == "Connected"


def a_gateway_acts_for_its_children_until_it_is_revoked(hub):
    rights = ["gw/{device}/#"]
    hub.profile(
        "gateway",
        publish=rights,
        subscribe=rights,
        children=["gw/{device}/{child}/up"],
        createChildren=True,
        reported=[{"topic": "gw/{device}/{child}/up", "path": "last"}],
        desired="gw/{device}/{child}/desired",
        methods={"request": "gw/{device}/{child}/call/{method}/{rid}", "response": "gw/{device}/{child}/reply/{rid}"},
    )
    gateway, other = hub.client(hub.device("gw-1", "gateway")), hub.client(hub.device("gw-2", "gateway"), version=3)
    gateway.publish("gw/gw-1/new-child/up", "21.5", retain=True)
    equal(reported(hub, "new-child")["last"], 21.5)
    equal(hub.rest("GET", "/messages/retained?filter=gw/gw-1/%23")["value"][0]["deviceId"], "new-child")
    other.paho.publish("gw/gw-2/new-child/up", "0", 1)
    other.closed()
    hub.trouble("gw-2", "gw/gw-2/new-child/up")

    hub.run("device", "create", "quiet-child", "--parent", "gw-1")
    desire(hub, "quiet-child", x=1)
    gateway.subscribe("gw/gw-1/quiet-child/desired")
    equal(json.loads(gateway.next().payload)["x"], 1)
    gateway.subscribe("gw/gw-1/+/call/#")

    def answer():
        rid = gateway.next().topic.split("/")[-1]
        gateway.publish(f"gw/gw-1/quiet-child/reply/{rid}", "1")

    equal(invoke(hub, "quiet-child", "ping", answer), {"status": 200, "payload": 1})
    assert is_connected(hub, "new-child")
    hub.run("device", "password", "gw-1")
    equal(gateway.closed(), 0x87)
    until("the end of the children's sessions", lambda: not is_connected(hub, "new-child"))


def the_coap_adapter_acknowledges_what_the_hub_has_stored(hub):
    example = REPOSITORY / "examples/coap"
    hub.run("profile", "set", "coap", "--file", example / "profile.json")
    user, address = hub.device("coap-1", "coap"), hub.nodes[0]
    hub.device("coap-other", "device")
    environment = {**os.environ, "MQTT_PASSWORD": hub.passwords[user], "ROOST_CA": hub.ca}
    command = [sys.executable, example / "adapter.py", "--hub", address, "--user", user, "--listen", address]

    async def post(device):
        context = await aiocoap.Context.create_client_context(transports=["simple6"])
        request = aiocoap.Message(code=aiocoap.POST, uri=f"coap://{address}/{device}", payload=b'{"t": 20}')
        code = (await context.request(request).response).code
        await context.shutdown()
        return code

    with background(command, env=environment, stdout=subprocess.PIPE, text=True) as adapter:
        assert "listening" in adapter.stdout.readline()
        equal(asyncio.run(post("coap-sensor")), aiocoap.CHANGED)
        equal(reported(hub, "coap-sensor")["last"], {"t": 20})
        equal(asyncio.run(post("coap-other")), aiocoap.FORBIDDEN)


STORIES = [
    topics_reach_the_twin,
    methods_are_answered_by_topic_or_by_correlation_data,
    a_response_to_a_call_of_an_earlier_connection_answers_nothing,
    a_gateway_acts_for_its_children_until_it_is_revoked,
    the_coap_adapter_acknowledges_what_the_hub_has_stored,
]
