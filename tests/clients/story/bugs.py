"""The bugs of clients that may fail a cell. A failure that the hub could prevent does not belong here."""

import re
from dataclasses import dataclass

from clients import Client


@dataclass(frozen=True)
class Bug:
    """A failure is blamed on a bug only if all three patterns match."""

    name: str
    # The names of the clients that have it.
    clients: str
    # The beginning of each of the client's unfinished steps.
    steps: str
    # A part of the adapter's log of the situation.
    log: str
    # For the manual: what goes wrong, and the way around it.
    description: str

    def explains(self, client: Client) -> bool:
        return bool(
            re.fullmatch(self.clients, client.name)
            and client.pending
            and all(re.match(self.steps, step) for step in client.unfinished_steps())
            and re.search(self.log, "\n".join(client.adapter.recent))
        )


BUGS = [
    # Azure/azure-iot-sdk-java, `AmqpsIotHubConnection`: `onReactorFinal` wakes the thread in `open` before
    # `scheduleReconnection` saves the session handlers, and that thread clears them. Version 2 saves them earlier.
    Bug(
        "java1-subscriptions",
        clients=r"java1-(device|group)-amqp.*",
        steps=r"method to .*no subscription|patch to .*not received",
        # An attempt fails at a stopped node, or at a standby site.
        log=r"ProtonIOException: Connection refused|FramingErrorException: connection aborted",
        description="Java device 1.34.3 over AMQP can forget its subscriptions to methods and patches when an attempt "
        "to reconnect fails, through a race between two threads. Use 2.x, or create a new client after a lost "
        "connection.",
    ),
    # Azure/azure-iot-sdk-java, `AmqpsSenderLinkHandler.onLinkRemoteOpen` wakes the thread in `open` at the `attach`
    # that must precede a refusal's `detach` (AMQP 1.0, 2.6.3).
    Bug(
        "java1-early-status",
        clients=r"java1-device-amqp.*",
        steps=r"refusal: ",
        log=r"latecomer: status DISCONNECTED .*DeviceDisabled",
        description="Java device 1.34.3 over AMQP can report `CONNECTED` for a disabled device, just before "
        "`DISCONNECTED` with the cause, through a race between two threads. Its first operation fails.",
    ),
    # Azure/azure-iot-sdk-python, issue 989: the exception ends paho's thread, so the SDK never learns of the loss.
    Bug(
        "python-paho-thread",
        clients=r"python-device-.*",
        steps=r"",
        log=r"(?s)Exception in thread.*paho/mqtt/client.*ssl\.SSLEOFError",
        description="Python device 2.14.0 can hang after a lost connection, because `paho-mqtt` 1.6.1 does not catch "
        "`SSLEOFError`. Restart the program when a thread ends with that exception.",
    ),
    # azure-iothub, `translateError` in `amqp_service_errors.js` makes a `NotConnectedError` its own `amqpError`,
    # which `getErrorName` follows without end.
    Bug(
        "node-service-crash",
        clients=r"node-service-.*",
        steps=r"",
        log=r"Maximum call stack size exceeded\s+at getErrorName",
        description="Node.js service 1.16.6 ends its process with `Maximum call stack size exceeded` if the "
        "connection is lost during a `send`. Run the program under a supervisor that restarts it.",
    ),
    # Azure/azure-iot-hub-python, `IoTHubAmqpClientBase.send_message_to_device` keeps its one `uamqp.SendClient`,
    # which stays in its error state.
    Bug(
        "python-service-sender",
        clients=r"python-service-.*",
        steps=r"message to .*Message Sender Client is in an error state",
        log=r"",
        description="Python service 2.7.0 never reconnects for `send_c2d_message`, which then always raises `Message "
        "Sender Client is in an error state`. Create a new `IoTHubRegistryManager` after an error.",
    ),
]


def find_bug(client: Client) -> Bug | None:
    return next((bug for bug in BUGS if bug.explains(client)), None)
