#!/usr/bin/env python3
"""Jobs, configurations, and import and export jobs against Azurite, with the unmodified service SDK."""

import argparse
import base64
import contextlib
import json
import os
import re
import secrets
import subprocess
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

from azure.iot.device import IoTHubDeviceClient, MethodResponse
from azure.iot.hub import IoTHubConfigurationManager, IoTHubJobManager, IoTHubRegistryManager
from azure.iot.hub.protocol import models
from azure.storage.blob import ContainerClient, generate_container_sas
from msrest.exceptions import HttpOperationError

ACCOUNT = "roost"
KEY = base64.b64encode(secrets.token_bytes(32)).decode()


class SdkClients:
    """The clients, and two devices that `condition` selects."""

    def __init__(self, owner, name):
        self.registry = IoTHubRegistryManager.from_connection_string(owner)
        self.jobs = IoTHubJobManager.from_connection_string(owner)
        self.configurations = IoTHubConfigurationManager.from_connection_string(owner)
        self.host = re.search("HostName=([^;]*)", owner)[1]
        self.name, self.ids, self.condition = name, [f"{name}-0", f"{name}-1"], f"tags.fleet = '{name}'"
        for device in self.ids:
            self.registry.create_device_with_sas(device, KEY, KEY, "enabled")
            self.registry.update_twin(device, models.Twin(tags={"fleet": name}))

    def desired(self, device):
        return self.registry.get_twin(device).properties.desired

    def schedule(self, job_id, **fields):
        defaults = {"query_condition": self.condition, "start_time": datetime.now(UTC)}
        request = models.JobRequest(job_id=job_id, max_execution_time_in_seconds=120, **defaults | fields)
        return self.jobs.create_scheduled_job(job_id, request)

    def ended(self, job_id):
        return poll(lambda: self.jobs.get_scheduled_job(job_id), has_ended)

    def applied(self):
        return poll(
            lambda: self.configurations.get_configuration(self.name),
            lambda found: found.system_metrics.results["appliedCount"] == len(self.ids),
        )

    def transfer(self, **fields):
        job_id = self.jobs.create_import_export_job(models.JobProperties(**fields)).job_id
        return poll(lambda: self.jobs.get_import_export_job(job_id), has_ended)


def poll(read, accept):
    deadline = time.monotonic() + 180
    while not accept(found := read()):
        assert time.monotonic() < deadline, f"gave up waiting: {found}"
        time.sleep(0.05)
    return found


def has_ended(job):
    return job.status in ("completed", "failed", "cancelled")


def refusal(call):
    try:
        call()
    except HttpOperationError as error:
        return error.response.status_code
    raise AssertionError("the call was not refused")


def twin_update(**desired):
    twin = models.Twin(etag="*", properties=models.TwinProperties(desired=desired))
    return {"type": "scheduleUpdateTwin", "update_twin": twin}


def twin_job(hub):
    job_id, version = f"{hub.name}-twin", hub.desired(hub.ids[0])["$version"]
    hub.schedule(job_id, **twin_update(interval=60))
    job = hub.ended(job_id)
    counts = job.device_job_statistics
    assert (job.status, counts.device_count, counts.succeeded_count, counts.failed_count) == ("completed", 2, 2, 0)
    assert job.update_twin.properties.desired == {"interval": 60} and job.created_time <= job.end_time, job
    for desired in map(hub.desired, hub.ids):
        assert (desired["interval"], desired["$version"]) == (60, version + 1), desired
    assert refusal(lambda: hub.schedule(job_id, **twin_update(interval=1))) == 409


def method_job(hub):
    job_id, payloads = f"{hub.name}-method", []
    call = models.CloudToDeviceMethod(method_name="reboot", payload={"delay": 5}, response_timeout_in_seconds=60)
    only_first = f"deviceId = '{hub.ids[0]}'"
    hub.schedule(job_id, type="scheduleDeviceMethod", cloud_to_device_method=call, query_condition=only_first)

    # The device connects after the job has begun.
    device = IoTHubDeviceClient.create_from_symmetric_key(KEY, hub.host, hub.ids[0])

    def respond(request):
        payloads.append(request.payload)
        device.send_method_response(MethodResponse.create_from_method_request(request, 200, {"rebooting": True}))

    try:
        device.on_method_request_received = respond
        assert hub.ended(job_id).device_job_statistics.succeeded_count == 1
    finally:
        device.shutdown()
    assert payloads == [{"delay": 5}], payloads


def future_job(hub):
    job_id = f"{hub.name}-future"
    job = hub.schedule(job_id, start_time=datetime.now(UTC) + timedelta(hours=1), **twin_update(late=1))
    assert job.status == "queued", job
    hub.jobs.cancel_scheduled_job(job_id)
    assert hub.ended(job_id).status == "cancelled"
    assert "late" not in hub.desired(hub.ids[0])


def configuration_of(hub, **desired):
    content = {f"properties.desired.{name}": value for name, value in desired.items()}
    return models.Configuration(
        id=hub.name,
        target_condition=hub.condition,
        priority=10,
        labels={"team": "pumps"},
        content=models.ConfigurationContent(device_content=content),
        metrics=models.ConfigurationMetrics(queries={"all": f"SELECT deviceId FROM devices WHERE {hub.condition}"}),
    )


def configurations(hub):
    client, climate = hub.configurations, {"unit": "C", "limits": {"high": 30.5}}
    given = configuration_of(hub, climate=climate)
    client.create_configuration(given)
    found = hub.applied()
    assert (found.content.device_content, found.labels) == (given.content.device_content, given.labels), found
    assert (found.system_metrics.results["targetedCount"], found.metrics.results) == (2, {"all": 2}), found
    assert hub.desired(hub.ids[1])["climate"] == climate

    found.target_condition = f"deviceId = '{hub.ids[0]}'"
    updated = client.update_configuration(found, found.etag)
    assert refusal(lambda: client.update_configuration(found, found.etag)) == 412
    poll(lambda: hub.desired(hub.ids[1]), lambda desired: "climate" not in desired)
    listed = {one.id: one.target_condition for one in client.get_configurations()}
    assert listed[hub.name] == found.target_condition

    assert refusal(lambda: client.delete_configuration(hub.name, found.etag)) == 412
    client.delete_configuration(hub.name, updated.etag)
    assert refusal(lambda: client.get_configuration(hub.name)) == 404


def query_tests(hub):
    def errors(condition, **queries):
        given = models.ConfigurationQueriesTestInput(target_condition=condition, custom_metric_queries=queries)
        found = hub.configurations.test_configuration_queries(given)
        return bool(found.target_condition_error), list(found.custom_metric_query_errors or {})

    assert errors(hub.condition, good="SELECT deviceId FROM devices") == (False, [])
    assert errors("tags.fleet = ", good="SELECT deviceId FROM devices", bad="SELECT FROM") == (True, ["bad"])


@contextlib.contextmanager
def azurite():
    """Runs Azurite on a free port, and yields a new container in it."""
    script = Path(__file__).parents[3] / "scripts/node-env.sh"
    modules = os.environ.get("ROOST_NODE_PATH") or subprocess.check_output(script, text=True).strip()
    options = ["--blobPort", "0", "--inMemoryPersistence", "--skipApiVersionCheck", "--disableTelemetry", "--silent"]
    environment = os.environ | {"AZURITE_ACCOUNTS": f"{ACCOUNT}:{KEY}"}
    command = [f"{modules}/.bin/azurite-blob", *options]
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as server:
        try:
            address = next(line.split()[-1] for line in server.stdout if "listens on" in line)
            credential = {"account_name": ACCOUNT, "account_key": KEY}
            with ContainerClient(f"{address}/{ACCOUNT}", "registry", credential) as container:
                container.create_container()
                yield container
        finally:
            server.kill()


def signed(container, key):
    expiry = datetime.now(UTC) + timedelta(hours=1)
    token = generate_container_sas(ACCOUNT, container.container_name, key, permission="rwd", expiry=expiry)
    return f"{container.url}?{token}"


def import_and_export(hub, container):
    def keep_own(blob, ids):
        lines = [line for line in container.download_blob(blob).readall().splitlines() if json.loads(line)["id"] in ids]
        assert len(lines) == len(ids), lines
        container.upload_blob(blob, b"\n".join(lines), overwrite=True)
        return [json.loads(line) for line in lines]

    url = signed(container, KEY)
    both = {"output_blob_container_uri": url, "include_configurations": True, "configurations_blob_name": "rules.txt"}
    hub.configurations.create_configuration(configuration_of(hub, mode="eco"))
    job = hub.transfer(type="export", output_blob_name="all.txt", exclude_keys_in_export=False, **both)
    assert (job.status, job.progress) == ("completed", 100), job
    assert {line["authentication"]["symmetricKey"]["primaryKey"] for line in keep_own("all.txt", hub.ids)} == {KEY}
    keep_own("rules.txt", [hub.name])

    hub.configurations.delete_configuration(hub.name)
    for device in hub.ids:
        hub.registry.delete_device(device)
    job = hub.transfer(type="import", input_blob_container_uri=url, input_blob_name="all.txt", **both)
    assert job.status == "completed", job
    assert container.download_blob("importErrors.log").readall() == b""
    assert hub.registry.get_device(hub.ids[1]).authentication.symmetric_key.primary_key == KEY
    found = hub.applied()
    assert found.content.device_content == {"properties.desired.mode": "eco"}, found
    hub.configurations.delete_configuration(hub.name)


def wrong_signature(hub, container):
    url = signed(container, base64.b64encode(b"another key").decode())
    job = hub.transfer(type="import", input_blob_container_uri=url, output_blob_container_uri=url)
    assert job.status == "failed" and re.search("403|AuthorizationFailure", job.failure_reason), job
    shown = json.dumps([one.as_dict() for one in hub.jobs.get_import_export_jobs()])
    assert job.job_id in shown and "sig=" not in shown and url.split("sig=")[1] not in shown, shown


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--owner", required=True, help="the connection string of iothubowner")
    parser.add_argument("--name", required=True, help="what the ids of devices, jobs and configurations begin with")
    arguments = parser.parse_args()
    hub = SdkClients(arguments.owner, arguments.name)
    for story in (twin_job, method_job, future_job, configurations, query_tests):
        story(hub)
    with azurite() as container:
        import_and_export(hub, container)
        wrong_signature(hub, container)


if __name__ == "__main__":
    main()
