#!/usr/bin/env python3
"""The provisioning SDKs for Python: the service enrolls, and devices register, connect and send."""

import argparse
import os
import pathlib
from concurrent.futures import ThreadPoolExecutor

from azure.core.exceptions import HttpResponseError, ResourceNotFoundError
from azure.iot.device import X509, IoTHubDeviceClient, ProvisioningDeviceClient
from azure.iot.deviceprovisioning import DeviceProvisioningClient
from dev_cluster import sign
from provisioning_client import Hub, certificates, without_chain

TWIN = {"tags": {"line": 1}, "properties": {"desired": {"interval": 30}}}


def raises(kind, call):
    try:
        call()
    except kind as error:
        return error
    raise AssertionError("the call was not refused")


def boot(hub, scope, name, websockets, key=None, pem=None):
    options = {"websockets": websockets}
    options["server_verification_cert"] = pathlib.Path(os.environ["REQUESTS_CA_BUNDLE"]).read_text()
    x509 = pem and X509(cert_file=pem, key_file=pem)
    if key:
        client = ProvisioningDeviceClient.create_from_symmetric_key(hub.name, name, scope, key, **options)
    else:
        client = ProvisioningDeviceClient.create_from_x509_certificate(hub.name, name, scope, x509, **options)
    result = client.register()
    state = result.registration_state
    assert (result.status, state.device_id, state.sub_status) == ("assigned", name, "initialAssignment"), str(result)
    if key:
        device = IoTHubDeviceClient.create_from_symmetric_key(key, state.assigned_hub, state.device_id, **options)
    else:
        if websockets:
            x509 = X509(cert_file=without_chain(pem), key_file=pem)
        device = IoTHubDeviceClient.create_from_x509_certificate(x509, state.assigned_hub, state.device_id, **options)
    device.connect()
    assert device.get_twin()["desired"]["interval"] == 30
    device.send_message("hello")
    device.shutdown()
    assert hub.call("GET", f"/twins/{name}")["tags"] == TWIN["tags"]


def enroll(service, name, folder):
    """Gives the arguments of each device that may boot."""
    keys = {"enrollmentGroupId": f"{name}-keys", "attestation": {"type": "symmetricKey"}, "initialTwin": TWIN}
    group_key = service.enrollment_group.create_or_update(f"{name}-keys", keys)["attestation"]["symmetricKey"][
        "primaryKey"
    ]
    by_ca = {"type": "x509", "x509": {"caReferences": {"primary": name}}}
    service.enrollment_group.create_or_update(
        name, {"enrollmentGroupId": name, "attestation": by_ca, "initialTwin": TWIN}
    )
    for number, websockets in enumerate([False, True]):
        single = f"{name}-Key-{number}"
        enrollment = {"registrationId": single, "attestation": {"type": "symmetricKey"}, "initialTwin": TWIN}
        service.enrollment.create_or_update(single, enrollment)
        yield single, websockets, service.enrollment.get_attestation_mechanism(single)["symmetricKey"]["secondaryKey"]
        yield f"{name}-Derived-{number}", websockets, sign(group_key, f"{name}-Derived-{number}")
        own, pem = f"{name}-own-{number}", f"{folder}/{name}-own-{number}.pem"
        x509 = {"clientCertificates": {"primary": {"certificate": certificates(pem)[0]}}}
        enrollment = {"registrationId": own, "attestation": {"type": "x509", "x509": x509}, "initialTwin": TWIN}
        service.enrollment.create_or_update(own, enrollment)
        yield own, websockets, None, pem
        yield f"{name}-line-{number}", websockets, None, f"{folder}/{name}-line-{number}.pem"


def manage(service, name):
    single = service.enrollment.get(f"{name}-key-0")
    assert single["registrationState"]["status"] == "assigned" and not single["attestation"]["symmetricKey"], single
    changed = service.enrollment.create_or_update(f"{name}-key-0", {**single, "provisioningStatus": "disabled"})
    assert changed["etag"] != single["etag"] and changed["initialTwin"] == TWIN, changed
    stale = raises(HttpResponseError, lambda: service.enrollment.delete(f"{name}-key-0", if_match=single["etag"]))
    assert stale.status_code == 412, stale

    many = [{"registrationId": f"{name}-bulk-{number}", "attestation": {"type": "symmetricKey"}} for number in range(7)]
    assert service.enrollment.run_bulk_operation({"mode": "create", "enrollments": many})["isSuccessful"]
    again = service.enrollment.run_bulk_operation({"mode": "create", "enrollments": many[:1]})
    assert [error["registrationId"] for error in again["errors"]] == [f"{name}-bulk-0"], again
    listed = [one["registrationId"] for one in service.enrollment.query({"query": "SELECT *"}, top=3)]
    assert sorted(one for one in listed if one.startswith(f"{name}-bulk")) == [one["registrationId"] for one in many]
    assert service.enrollment.run_bulk_operation({"mode": "delete", "enrollments": many})["isSuccessful"]

    assert name in [one["enrollmentGroupId"] for one in service.enrollment_group.query({"query": "*"})]
    members = sorted(one["deviceId"] for one in service.device_registration_state.query(f"{name}-keys"))
    assert members == [f"{name}-Derived-0", f"{name}-Derived-1"], members
    service.device_registration_state.delete(members[0])
    raises(ResourceNotFoundError, lambda: service.device_registration_state.get(members[0]))
    assert len(list(service.device_registration_state.query(f"{name}-keys"))) == 1
    for group in [name, f"{name}-keys"]:
        service.enrollment_group.delete(group)
    raises(ResourceNotFoundError, lambda: service.enrollment_group.get(name))


def main():
    parser = argparse.ArgumentParser()
    for option in ["--name", "--owner", "--folder", "--roost"]:
        parser.add_argument(option, required=True)
    given = parser.parse_args()
    hub, service = Hub(given.owner), DeviceProvisioningClient.from_connection_string(given.owner)
    scope = hub.call("GET", "/admin/provisioning")["idScope"]
    devices = list(enroll(service, given.name, given.folder))
    with ThreadPoolExecutor(len(devices)) as pool:
        list(pool.map(lambda device: boot(hub, scope, *device), devices))
    assert hub.call("GET", f"/devices/{given.name}-line-0")["authentication"]["type"] == "certificateAuthority"
    assert hub.call("GET", f"/devices/{given.name}-own-0")["authentication"]["type"] == "selfSigned"
    manage(service, given.name)


if __name__ == "__main__":
    main()
