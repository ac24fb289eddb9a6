"""Back ends of the Python service SDK."""

import threading
from types import SimpleNamespace

from azure.iot.hub import IoTHubRegistryManager
from azure.iot.hub.models import CloudToDeviceMethod, Twin, TwinProperties
from protocol import serve
from uamqp import TransportType

TRANSPORTS = {"AMQPS": TransportType.Amqp, "AMQPS_WS": TransportType.AmqpOverWebsocket}

backends: dict[str, IoTHubRegistryManager] = {}
# uAMQP's clients are not thread-safe.
send_locks: dict[str, threading.Lock] = {}


def open_backend(request: SimpleNamespace) -> None:
    transport = TRANSPORTS[request.transport]
    backends[request.name] = IoTHubRegistryManager.from_connection_string(request.connection_string, transport)
    send_locks[request.name] = threading.Lock()


def send_message(request: SimpleNamespace) -> None:
    with send_locks[request.name]:
        backends[request.name].send_c2d_message(request.device, request.text)


def invoke_method(request: SimpleNamespace) -> None:
    method = CloudToDeviceMethod(method_name="story", payload=request.text)
    backends[request.name].invoke_device_method(request.device, method)


def patch_twin(request: SimpleNamespace) -> None:
    backends[request.name].update_twin(request.device, Twin(properties=TwinProperties(desired={"story": request.text})))


serve(open=open_backend, message=send_message, method=invoke_method, patch=patch_twin)
