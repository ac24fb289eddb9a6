"""Lists and counts devices with the unmodified service SDK. The argument is the connection string of an empty hub."""

import sys

from azure.iot.hub import IoTHubRegistryManager


def main() -> None:
    registry = IoTHubRegistryManager.from_connection_string(sys.argv[1])
    registry.create_device_with_sas("keys", None, None, "enabled")
    registry.create_device_with_sas("disabled", None, None, "disabled")
    registry.create_device_with_x509("x509", "A" * 40, "B" * 40, "enabled")
    registry.create_device_with_certificate_authority("ca", "enabled")

    found = sorted(device.device_id for device in registry.get_devices(1000))
    assert found == ["ca", "disabled", "keys", "x509"], found
    assert len(registry.get_devices(2)) == 2
    counts = registry.get_device_registry_statistics()
    assert (counts.total_device_count, counts.enabled_device_count, counts.disabled_device_count) == (4, 3, 1), counts
    assert registry.get_service_statistics().connected_device_count == 0
    print("ok")


if __name__ == "__main__":
    main()
