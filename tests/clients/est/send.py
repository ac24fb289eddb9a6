"""Sends a message with DEVICE.pem and DEVICE.key over each transport. Usage: send.py DEVICE"""

import os
import sys

from azure.iot.device import X509, IoTHubDeviceClient

device = sys.argv[1]
for websockets in (False, True):
    certificate, host = X509(f"{device}.pem", f"{device}.key"), os.environ["HUB_ADDRESS"]
    client = IoTHubDeviceClient.create_from_x509_certificate(certificate, host, device, websockets=websockets)
    client.send_message("python")
    client.shutdown()
