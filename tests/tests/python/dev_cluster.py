"""A cluster of `roost dev` for tests: its nodes, its command line and its tokens."""

import base64
import contextlib
import hmac
import json
import os
import shutil
import signal
import subprocess
import time
import urllib.parse
import urllib.request
from pathlib import Path

TIMEOUT = 90


def sign(key, text):
    return base64.b64encode(hmac.digest(base64.b64decode(key), text.encode(), "sha256")).decode()


def token(resource, key, policy=None, seconds=3600):
    resource, expiry = urllib.parse.quote(resource, safe=""), int(time.time()) + seconds
    signature = urllib.parse.quote(sign(key, f"{resource}\n{expiry}"), safe="")
    return f"SharedAccessSignature sr={resource}&sig={signature}&se={expiry}" + (f"&skn={policy}" if policy else "")


def until(what, condition, timeout=TIMEOUT):
    deadline = time.monotonic() + timeout
    while not (result := condition()):
        assert time.monotonic() < deadline, f"gave up waiting for {what}"
        time.sleep(0.05)
    return result


def has_exited(pid):
    with contextlib.suppress(OSError):
        status = Path(f"/proc/{pid}/status").read_text()
        return "State:\tZ" in status and "Threads:\t1\n" in status
    return True


class DevCluster:
    """Starts a new cluster with `options`, or without any uses the one that runs in `folder`. Nodes count from 0.

    A new cluster has a CA of its own, or shares that of the cluster `ca_of`.
    """

    def __init__(self, binary, folder, *options, ca_of=None):
        self.binary, self.folder = binary, Path(folder)
        self.process, self.restarted = None, []
        if options:
            shutil.rmtree(folder, ignore_errors=True)
            if ca_of:
                self.folder.mkdir()
                for name in ("ca.pem", "ca-key.pem"):
                    shutil.copy(ca_of.folder / name, folder)
            command = [binary, "dev", "--until-stdin-closes", "--data", folder, *options]
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            assert any("Roost serves" in line for line in self.process.stdout), "roost dev has not started"
        manifest = json.loads((self.folder / "dev.json").read_text())
        self.ca, self.owner = manifest["ca"], manifest["connection_strings"]["iothubowner"]
        self.nodes = [node["address"] for node in manifest["nodes"]]
        self.pids = [node["pid"] for node in manifest["nodes"]]

    def close(self):
        for process in self.restarted:
            process.kill()
            process.wait()
        if self.process:
            self.process.communicate()

    def kill(self, node, how=signal.SIGKILL):
        os.kill(self.pids[node], how)
        until("the node's exit", lambda: has_exited(self.pids[node]))

    def start(self, node):
        config = self.folder / f"node-{node + 1}.toml"
        with open(self.folder / f"restarted-{node + 1}.log", "a") as log:
            process = subprocess.Popen([self.binary, "node", "--config", config], stdout=log, stderr=log)
        self.restarted.append(process)
        self.pids[node] = process.pid

    def await_ready(self, node):
        def is_ready():
            with contextlib.suppress(OSError):
                return urllib.request.urlopen(f"http://{self.nodes[node]}:9600/readyz", timeout=5).status == 200

        until("a ready node", is_ready)

    def command_environment(self):
        environment = {**os.environ, "ROOST_DATA": str(self.folder)}
        for name in ["ROOST_CONNECTION_STRING", "ROOST_CONTEXT", "ROOST_CA"]:
            environment.pop(name, None)
        return environment

    def command(self, *arguments, stdin=None):
        environment = self.command_environment()
        command = [self.binary, *map(str, arguments)]
        return subprocess.run(command, input=stdin, capture_output=True, text=True, env=environment)

    def run(self, *arguments, stdin=None, fails=False):
        done = self.command(*arguments, stdin=stdin)
        assert (done.returncode != 0) == fails, f"roost {arguments}: {done.stdout}{done.stderr}"
        return done.stderr if fails else done.stdout

    def recover(self, *options):
        """Returns the connection string that `roost policy recover` prints."""
        return self.run("policy", "recover", "--config", self.folder / "node-1.toml", *options).strip()
