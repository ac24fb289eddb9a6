"""Starts a hub for the test session, unless HUB_HOST names one that runs already."""

import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

KEY = "a2V5LWZvci10ZXN0cy1vbmx5"
ADDRESS = "127.0.37.1"  # leaves 127.0.0.1 to your own development hub


@pytest.fixture(scope="session")
def hub_host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    if host := os.environ.get("HUB_HOST"):
        yield host
        return
    data = tmp_path_factory.mktemp("hub")
    command = [os.environ.get("ROOST_BINARY", "roost"), "dev", "--nodes", "1", "--data", str(data)]
    command += ["--first-address", ADDRESS, "--key", KEY, "--until-stdin-closes"]
    command += ["--devices", str(Path(__file__).with_name("devices.csv"))]
    # Leaving the block closes the hub's standard input, which stops it.
    with subprocess.Popen(command, stdin=subprocess.PIPE) as hub, pytest.MonkeyPatch.context() as patch:
        while not (data / "dev.json").exists():
            assert hub.poll() is None, "roost dev failed"
            time.sleep(0.05)
        patch.setenv("SSL_CERT_FILE", str(data / "ca.pem"))
        patch.setenv("REQUESTS_CA_BUNDLE", str(data / "ca.pem"))
        yield ADDRESS
