"""The hub's rates and its daily quota apply to commands and wills."""

import time

from harness import equal
from wire import PUBACK, Wire


def commands_and_wills_obey_rates_and_quotas(hub):
    device = hub.device("rationed", "device")
    hub.queue_device("rationed-lamp")
    lamp = hub.client("rationed-lamp", client_id="rationed-lamp", clean=False, expiry=600)
    lamp.subscribe("rationed-lamp/#")
    lamp.close()
    app = Wire(hub, hub.device("rationed-app", "backend"))
    try:
        hub.run("hub", "set", "throttle.messages_per_second=1")
        began = time.monotonic()
        for number in range(3):
            app.publish("rationed-lamp/set", number)
        assert time.monotonic() - began > 1

        hub.run("hub", "set", "throttle.messages_per_second=0", "throttle.daily_messages=1")
        app.send_publish("rationed-lamp/set", "refused")
        equal(app.read(PUBACK)[1][2:3], b"\x97")
        equal(hub.rest("GET", "/devices/rationed-lamp")["cloudToDeviceMessageCount"], 3)

        hub.client(device, will=("rationed/will", "gone")).drop()
        hub.trouble(device, "the will is dropped")

        watcher = hub.client(hub.device("rationed-watcher", "backend"))
        watcher.subscribe("rationed/late")
        lasting = hub.client(device, will=("rationed/late", "gone"))
        hub.run("hub", "set", "throttle.daily_messages=0")
        lasting.drop()
        watcher.expect("rationed/late", "gone")
    finally:
        hub.run("hub", "set", "throttle.messages_per_second=0", "throttle.daily_messages=0")


def a_command_past_the_retained_limit_is_not_queued(hub):
    hub.queue_device("retaining-lamp")
    lamp = hub.client("retaining-lamp", client_id="retaining-lamp", clean=False, expiry=600)
    lamp.subscribe("retaining-lamp/#")
    lamp.close()
    app = Wire(hub, hub.device("retaining-app", "backend"))
    try:
        hub.run("hub", "set", "mqtt.max_retained_topics=1")
        first = app.send_publish("retaining-app/state", "on", retain=True)
        app.send_publish("retaining-lamp/set", "refused", retain=True)
        app.await_success(PUBACK, first)
        equal(app.read(PUBACK)[1][2:3], b"\x97")

        hub.run("hub", "set", "mqtt.max_retained_topics=2")
        for payload in ("new", "replaced"):
            app.publish("retaining-lamp/set", payload, retain=True)
        equal(hub.rest("GET", "/devices/retaining-lamp")["cloudToDeviceMessageCount"], 2)
    finally:
        hub.run("hub", "set", "mqtt.max_retained_topics=10000")


IN_TURN = [commands_and_wills_obey_rates_and_quotas, a_command_past_the_retained_limit_is_not_queued]
