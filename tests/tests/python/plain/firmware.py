"""What the devices of the built-in profiles send, and the same traffic at mosquitto."""

import json
import os
import random
import subprocess
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

from harness import REPOSITORY, TIMEOUT, background, equal, mosquitto, until

# profile, version, will, filters, topics that it publishes, a command for it; ID stands for the id
DEVICES = [
    ("tasmota", 3, "tele/ID/LWT", ["cmnd/ID/#", "cmnd/tasmotas/#"],
     ["tele/ID/STATE", "stat/ID/RESULT", "tasmota/discovery/AABBCC/config"], "cmnd/ID/Dimmer"),
    ("esphome", 3, "ID/status", ["ID/switch/relay/command", "esphome/discover", "esphome/ping/ID"],
     ["ID/sensor/t/state", "homeassistant/sensor/ID/t/config", "esphome/discover/ID"], "ID/switch/relay/command"),
    ("shelly", 3, "ID/online", ["ID/rpc", "shellies/command"], ["ID/status/switch:0", "caller/rpc"], "ID/rpc"),
    ("zigbee2mqtt", 5, "ID/bridge/state", ["ID/+/set", "homeassistant/status"],
     ["ID/bridge/info", "ID/Hall lamp", "homeassistant/light/0x01/light/config"], "ID/hall/set"),
    ("chirpstack", 5, None, ["application/1/device/+/command/+"],
     ["application/1/device/0101/event/up"], "application/1/device/0101/command/down"),
    ("sparkplug", 3, "spBv1.0/g/NDEATH/ID", ["spBv1.0/g/NCMD/ID/#", "spBv1.0/STATE/host"],
     ["spBv1.0/g/NBIRTH/ID", "spBv1.0/g/DDATA/ID/plc"], "spBv1.0/g/NCMD/ID"),
    ("device", 3, "ID/gone", ["ID/request"], ["ID/response"], "ID/request"),
]


def each_built_in_profile_serves_its_firmware(hub):
    app = hub.client(hub.device("fw-app", "backend"), node=1)
    for profile, version, *templates in DEVICES:
        name = hub.device(f"fw-{profile}", profile)
        will, filters, topics, command = json.loads(json.dumps(templates).replace("ID", name))
        last = {"will": (will, "Offline", 1, True)} if will else {}
        device = hub.client(name, node=2, version=version, client_id="x", clean=profile != "esphome", **last)
        equal(device.present, False)
        for topic in filters:
            equal(device.subscribe(topic), 1)
        for topic in topics + [will] * bool(will):
            app.subscribe(topic)
        for number, topic in enumerate(topics):
            device.publish(topic, "{}", qos=number % 3)
        for topic in topics:
            app.expect(topic, "{}")
        app.publish(command, "from the app")
        device.expect(command, "from the app")
        hub.run("c2d", "send", name, "from the service", "--topic", command)
        device.expect(command, "from the service")
        assert device.ended.empty()
        device.drop()
        if will:
            app.expect(will, "Offline")


def no_built_in_profile_reads_another_devices_topics(hub):
    app = hub.client(hub.device("spy-app", "backend"))
    private = [topic.replace("ID", "victim") for *_, topics, command in DEVICES for topic in [topics[0], command]]
    private = [topic for topic in private if "victim" in topic]
    for topic in private:
        app.publish(topic, "secret", retain=True)
    for profile, *_, command in DEVICES:
        name = hub.device(f"spy-{profile}", profile)
        spy, own = hub.client(name), command.replace("ID", name).replace("0101", "spy").replace("/1/", "/2/")
        equal(spy.subscribe("#"), 1)
        equal(spy.subscribe("$roost/#"), 0x87)
        for topic in private:
            app.publish(topic, "secret")
        app.publish(own, "end")
        while (message := spy.next()).payload != b"end":
            assert message.payload != b"secret", message.topic
        spy.close()


def random_traffic(connect):
    """Returns what each subscriber got from each publisher."""
    chance = random.Random(7)
    topics = [f"same/{a}{b}" for a in ["a", "b", ""] for b in ["", "/x", "/y/z"]]
    publishers = [connect(number) for number in range(3)]
    subscribers = []
    for step in range(150):
        if step % 25 == 10:
            subscriber = connect(len(subscribers) % 3)
            subscriber.subscribe(chance.choice(["same/#", "same/+", "same/+/x", "same/a/#", "+/+/y/z"]), step % 2)
            subscriber.subscribe("same-end/+")
            subscribers.append(subscriber)
        number, retain = chance.randrange(3), chance.random() < 0.4
        payload = "" if chance.random() < 0.1 else f"{number}:{step}"
        publishers[number].publish(chance.choice(topics), payload, chance.choice([1, 2]), retain)
    for number, publisher in enumerate(publishers):
        publisher.publish(f"same-end/{number}", "end")
    results = []
    for subscriber in subscribers:
        got, ends = defaultdict(list), 0
        while ends < len(publishers):
            message = subscriber.next()
            ends += message.payload == b"end"
            source = "retained" if message.retain else message.payload.partition(b":")[0]
            got[source].append((message.topic, message.payload, message.qos))
        for unordered in ["retained", b"", b"end"]:
            got[unordered].sort()
        results.append(dict(got))
    return results


def the_same_traffic_gives_the_same_messages_as_at_mosquitto(hub):
    users = [hub.device(f"same-{number}", "backend") for number in range(3)]
    with mosquitto(hub, 18830) as connect:
        expected = random_traffic(lambda _: connect())
    assert any(result["retained"] for result in expected)
    equal(random_traffic(lambda number: hub.client(users[number], node=number)), expected)


def mosquittos_own_clients_share_a_login(hub):
    user = hub.device("tools", "backend")
    for version in ["mqttv311", "mqttv5"]:
        topic = f"tools/{version}"
        first = hub.tool("mosquitto_pub", user, "-V", version, "-t", topic, "-r", "-q", "2", "-m", "0")
        subprocess.run(first, check=True)
        # The timeout applies to each line. mosquitto_sub's -W would limit the whole transfer, and so assert a rate:
        # with 20 messages in flight, the lines need 150 commits in a row.
        reader = hub.tool("mosquitto_sub", user, "-V", version, "-t", topic, "-C", "3001", node=1)
        writer = hub.tool("mosquitto_pub", user, "-V", version, "-t", topic, "-l", "-q", "1", node=2)
        lines = [f"{number}\n" for number in range(1, 3001)]
        with ThreadPoolExecutor(1) as pool, background(reader, stdout=subprocess.PIPE, text=True) as subscriber:
            equal(pool.submit(subscriber.stdout.readline).result(TIMEOUT), "0\n")
            with background(writer, stdin=subprocess.PIPE, text=True) as publisher:
                publisher.stdin.writelines(lines)
                publisher.stdin.close()
                for line in lines:
                    equal(pool.submit(subscriber.stdout.readline).result(TIMEOUT), line)
                equal((publisher.wait(TIMEOUT), subscriber.wait(TIMEOUT)), (0, 0))
    until("the end of the connections' modules", lambda: hub.rest("GET", "/devices/tools/modules") == [])


def a_mosquitto_bridge_carries_both_ways_without_loops(hub):
    user = hub.device("bridge", "backend")
    config = f"""connection roost
address {hub.nodes[1]}:8883
bridge_cafile {hub.ca}
remote_username {user}
remote_password {hub.passwords[user]}
remote_clientid site-1
notifications_local_only true
topic bridged/# both 1
"""
    app = hub.client(user)
    app.publish("bridged/early", "retained", retain=True)
    app.subscribe("bridged/up")
    with mosquitto(hub, 18831, config) as connect:
        local = connect()
        local.subscribe("bridged/#")
        equal(local.next().payload, b"retained")
        local.publish("bridged/up", "1", retain=True)
        local.expect("bridged/up", "1")
        app.expect("bridged/up", "1")
        app.publish("bridged/down", "2")
        local.expect("bridged/down", "2")
    equal(hub.rest("GET", "/messages/retained?filter=bridged/up")["value"][0]["payload"], "1")


def mqtt_js_speaks_both_versions_over_tls_and_websocket(hub):
    user = hub.device("js", "device")
    modules = os.environ.get("ROOST_NODE_PATH")
    modules = modules or subprocess.check_output([REPOSITORY / "scripts/node-env.sh"], text=True).strip()
    script = ["node", REPOSITORY / "tests/tests/node/plain.js"]
    environment = {**os.environ, "NODE_PATH": modules}
    subprocess.run([*script, hub.nodes[0], hub.ca, user, hub.passwords[user]], env=environment, check=True, timeout=120)


STORIES = [
    each_built_in_profile_serves_its_firmware,
    no_built_in_profile_reads_another_devices_topics,
    the_same_traffic_gives_the_same_messages_as_at_mosquitto,
    mosquittos_own_clients_share_a_login,
    a_mosquitto_bridge_carries_both_ways_without_loops,
    mqtt_js_speaks_both_versions_over_tls_and_websocket,
]
