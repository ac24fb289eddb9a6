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
    finally:
        hub.run("hub", "set", "throttle.messages_per_second=0", "throttle.daily_messages=0")


IN_TURN = [commands_and_wills_obey_rates_and_quotas]
