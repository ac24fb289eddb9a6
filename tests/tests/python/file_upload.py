#!/usr/bin/env python3
"""File upload with the unmodified device SDK and azure-storage-blob, joined as in the SDK's sample."""

import argparse
import hashlib
import random
from urllib.parse import quote

from azure.core.exceptions import HttpResponseError
from azure.iot.device import IoTHubDeviceClient
from azure.storage.blob import BlobClient, ContentSettings


def blob_of(info, name=None):
    return BlobClient.from_blob_url(
        f"https://{info['hostName']}/{info['containerName']}/{name or info['blobName']}{info['sasToken']}"
    )


def refusal(call):
    try:
        call()
    except HttpResponseError as error:
        return error.status_code, error.error_code
    raise AssertionError("the call was not refused")


def round_trip(device, name, data, escape=False):
    info = device.get_storage_info_for_blob(name)
    with blob_of(info, quote(info["blobName"]) if escape else None) as blob:
        blob.upload_blob(data, overwrite=True)
        device.notify_blob_upload_status(info["correlationId"], True, 200, "OK")
        digest = hashlib.sha256()
        for chunk in blob.download_blob().chunks():
            digest.update(chunk)
        assert digest.digest() == hashlib.sha256(data).digest(), name


def options_and_errors(device):
    first = device.get_storage_info_for_blob("twice.txt")
    with blob_of(first) as blob:
        assert not blob.exists()
        settings = ContentSettings(content_type="text/plain")
        blob.upload_blob(b"0123456789", validate_content=True, content_settings=settings, metadata={"boot": "7"})
        found = blob.get_blob_properties()
        assert (found.size, found.content_settings.content_type, found.metadata) == (10, "text/plain", {"boot": "7"})
        assert blob.download_blob(offset=3, length=4).readall() == b"3456"
        assert refusal(lambda: blob.commit_block_list(["absent"])) == (400, "InvalidBlockList")
        assert refusal(blob.delete_blob) == (403, "AuthorizationPermissionMismatch")
    device.notify_blob_upload_status(first["correlationId"], True, 200, "OK")

    second = device.get_storage_info_for_blob("twice.txt")
    with blob_of(second) as blob:
        # The client sends all of a body before it reads the answer.
        assert refusal(lambda: blob.upload_blob(bytes(20_000_000))) == (409, "BlobAlreadyExists")
    device.notify_blob_upload_status(second["correlationId"], False, 409, "exists")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--device", required=True, help="the device's connection string")
    parser.add_argument("--ca", required=True, help="file with the certificate to trust")
    arguments = parser.parse_args()
    with open(arguments.ca, encoding="ascii") as file:
        trust = file.read()
    device = IoTHubDeviceClient.create_from_connection_string(arguments.device, server_verification_cert=trust)
    pattern = random.Random(1).randbytes(1_000_003)
    try:
        round_trip(device, "empty", b"")
        round_trip(device, "logs/März 日誌.txt", pattern[:10_000])
        round_trip(device, "100% #1?.txt", pattern[:10_000], escape=True)
        round_trip(device, "large.bin", (pattern * 250)[:250_000_000])
        options_and_errors(device)
    finally:
        device.shutdown()


if __name__ == "__main__":
    main()
