"""A test with connection strings that are known before the hub starts."""

from azure.iot.device import IoTHubDeviceClient
from azure.iot.hub import IoTHubRegistryManager

DEVICE = "DeviceId=thermostat-1;SharedAccessKey=dGhlcm1vc3RhdC0xLXByaW1hcnk="
SERVICE = "SharedAccessKeyName=service;SharedAccessKey=a2V5LWZvci10ZXN0cy1vbmx5"


def test_the_back_end_sees_what_the_device_reports(hub_host: str) -> None:
    device = IoTHubDeviceClient.create_from_connection_string(f"HostName={hub_host};{DEVICE}")
    device.patch_twin_reported_properties({"firmware": "1.2"})
    device.shutdown()

    hub = IoTHubRegistryManager.from_connection_string(f"HostName={hub_host};{SERVICE}")
    assert hub.get_twin("thermostat-1").properties.reported["firmware"] == "1.2"
