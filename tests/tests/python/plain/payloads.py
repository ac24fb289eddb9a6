"""Alarms and history with the messages of real gateways and firmware."""

import csv
import io
import json
from urllib.parse import quote

from harness import equal, until

NEVER = "0001-01-01T00:00:00"


def last_message(hub, device):
    return hub.rest("GET", f"/devices/{device}")["lastMessageTime"]


def latest(hub, device):
    fields = hub.rest("GET", f"/devices/{device}/telemetry/latest")["fields"]
    return {name: field["value"] for name, field in fields.items()}


def point(hub, device, field, node=0):
    query = f"field={quote(field, safe='')}&step=366days&aggregate=min,max,last,count"
    [found] = hub.rest("GET", f"/devices/{device}/telemetry/series?{query}", node=node)["points"]
    return [found[name] for name in ["min", "max", "last", "count"]]


def table(hub, device, *options):
    return list(csv.DictReader(io.StringIO(hub.run("telemetry", device, *options).lstrip("\ufeff"))))


def a_gateways_notices_and_relayed_messages_count_for_the_gateway_only(hub):
    zigbee = hub.client(hub.device("mute-z", "zigbee2mqtt"))
    lora = hub.client(hub.device("mute-l", "chirpstack"), node=1)
    # With this profile in the hub, every publish above QoS 0 may be a command, and takes another path.
    hub.queue_device("beside-notices")
    hub.run("device", "create", "mute-door", "--parent", "mute-z")
    hub.run("device", "create", "mute-meter", "--parent", "mute-l")
    hub.run("alarm", "rule", "create", "mute", "--silent-for", "10s", "--where", "STARTSWITH(deviceId, 'mute-')")

    def silent():
        return {alarm["deviceId"] for alarm in hub.rest("GET", "/alarms?rule=mute")["alarms"]}

    until("four alarms", lambda: len(silent()) == 4)

    def send_notices():
        zigbee.publish("mute-z/mute-door/availability", '{"state":"offline"}', retain=True)
        zigbee.publish("mute-z/mute-door/availability", '{"state":"offline"}', qos=0)
        lora.publish("application/1/device/mute-meter/event/ack", '{"acknowledged":false}', qos=2)

    until("the gateways' alarms to clear", lambda: send_notices() or silent() == {"mute-door", "mute-meter"})
    equal([last_message(hub, "mute-door"), last_message(hub, "mute-meter")], [NEVER, NEVER])
    equal(latest(hub, "mute-door"), {"mute-z/mute-door/availability.state": "offline"})

    def send_readings():
        zigbee.publish("mute-z/mute-door", '{"contact":true}')
        lora.publish("application/1/device/mute-meter/event/up", '{"fCnt":1}')

    until("all alarms to clear", lambda: send_readings() or not silent())
    hub.run("alarm", "rule", "delete", "mute")


def a_notice_neither_clears_nor_raises_an_alarm_on_values_unless_the_rule_names_its_topic(hub):
    zigbee = hub.client(hub.device("lit-z", "zigbee2mqtt"))
    hub.run("device", "create", "lit-lamp", "--parent", "lit-z")
    rules = {
        "lit-on": "$body.state = 'ON'",
        "lit-off": "$body.state != 'ON'",
        "lit-away": "ends_with(mqtt-topic, '/availability') AND $body.state = 'offline'",
    }
    for name, condition in rules.items():
        hub.run("alarm", "rule", "create", name, "--when", condition, "--where", "deviceId = 'lit-lamp'")

    def raised():
        return {alarm["rule"] for alarm in hub.rest("GET", "/alarms?device=lit-lamp")["alarms"]} & set(rules)

    zigbee.publish("lit-z/lit-lamp", '{"state":"ON"}')
    zigbee.publish("lit-z/lit-lamp/availability", '{"state":"offline"}')
    until("the notice's alarm", lambda: "lit-away" in raised())
    equal(raised(), {"lit-on", "lit-away"})
    for name in rules:
        hub.run("alarm", "rule", "delete", name)


def history_reads_named_items_text_and_long_numbers(hub):
    device = hub.client(hub.device("real", "device"))
    large = 1597865833630083121
    for topic, payload in [
        ("senml", [{"n": "humidity", "v": 45}, {"n": "temp", "v": 11}]),
        ("senml", [{"n": "temp", "v": 12}]),
        ("buffer", {"readings": [{"t": "21.5"}, {"t": "-3"}]}),
        ("clock", {"ns": large}),
        ("clock", {"ns": large + 1}),
        ("t", "21.5"),
        ("t", "nan"),
        ("POWER", "ON"),
        ("bridge/devices", [{"exposes": list(range(50))}] * 8),
    ]:
        device.publish(f"real/{topic}", payload if isinstance(payload, str) else json.dumps(payload))
    found = latest(hub, "real")
    names = ["senml[n=temp].v", "senml[n=humidity].v", "t", "POWER"]
    equal([found[f"real/{name}"] for name in names], [12, 45, None, "ON"])
    equal(point(hub, "real", "real/senml[n=temp].v"), [11, 12, 12, 2])
    equal(point(hub, "real", "real/buffer.readings[*].t"), [-3, 21.5, -3, 2])
    for node in range(len(hub.nodes)):
        equal(point(hub, "real", "real/clock.ns", node), [large, large + 1, large + 1, 2])
    [row] = table(hub, "real", "--field", "real/clock.ns", "--step", "366days", "--aggregate", "min", "--csv")
    equal(row["min"], str(large))


def csv_keeps_what_the_device_sent(hub):
    device = hub.client(hub.device("sheet", "device"))
    bodies = ["21.5;-3.2;1013", json.dumps({"axes": [-0.02, -1], "serial": "000012300007"}, indent=1)]
    for body in bodies:
        device.publish("sheet/up", body, ContentType="text/plain")
    rows = table(hub, "sheet", "--csv")
    equal(list(rows[0])[:5], ["time", "sequenceNumber", "properties", "body", "bodyBase64"])
    equal([row["body"] for row in rows], bodies)
    equal(json.loads(rows[0]["systemProperties"]), {"content-type": "text/plain"})
    for option, serial in [("--csv", "000012300007"), ("--spreadsheet", "'000012300007")]:
        equal(table(hub, "sheet", "--latest", option)[-1]["value"], serial)
        row = table(hub, "sheet", "--field-columns", option)[-1]
        equal([row["sheet/up"], row["sheet/up.axes[0]"], row["sheet/up.serial"]], ["", "-0.02", serial])


STORIES = [
    a_gateways_notices_and_relayed_messages_count_for_the_gateway_only,
    a_notice_neither_clears_nor_raises_an_alarm_on_values_unless_the_rule_names_its_topic,
    history_reads_named_items_text_and_long_numbers,
    csv_keeps_what_the_device_sent,
]
