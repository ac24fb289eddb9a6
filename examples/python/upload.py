"""A device that uploads a file: the one named on the command line, or else this program."""

import os
import sys
from pathlib import Path

from azure.core.exceptions import AzureError
from azure.iot.device import IoTHubDeviceClient
from azure.storage.blob import BlobClient

client = IoTHubDeviceClient.create_from_connection_string(os.environ["DEVICE_CONNECTION_STRING"])


def upload(path: Path) -> None:
    info = client.get_storage_info_for_blob(path.name)
    url = "https://{hostName}/{containerName}/{blobName}{sasToken}".format(**info)
    try:
        with BlobClient.from_blob_url(url) as blob, path.open("rb") as file:
            blob.upload_blob(file, overwrite=True)  # returns when the file is durable
    except (AzureError, OSError) as error:
        client.notify_blob_upload_status(info["correlationId"], False, 500, str(error))
        raise
    client.notify_blob_upload_status(info["correlationId"], True, 200, "OK")
    print("uploaded", info["blobName"])


try:
    upload(Path(sys.argv[1] if len(sys.argv) > 1 else __file__))
finally:
    client.shutdown()
