"""What the stories of provisioning share: the service API and a device, over plain HTTPS."""

import os
import re
import subprocess

import requests
from dev_cluster import TIMEOUT, token, until


def certificates(path):
    with open(path) as file:
        return re.findall(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", file.read(), re.S)


def without_chain(path):
    """Returns the path of a copy that has only the leaf and its key."""
    with open(path) as file:
        text = file.read()
    for intermediate in certificates(path)[1:]:
        text = text.replace(intermediate, "")
    with open(f"{path}.leaf", "w") as file:
        file.write(text)
    return f"{path}.leaf"


class Hub:
    """The bearer of a connection string, at the node `via`."""

    def __init__(self, connection_string, via=None, roost=None):
        self.connection_string, self.binary = connection_string, roost
        self.parts = dict(part.split("=", 1) for part in connection_string.split(";"))
        self.name = self.parts["HostName"]
        self.via, self.session = via or self.name, requests.Session()

    def request(self, method, path, body=None, **headers):
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        headers["Authorization"] = token(self.name, self.parts["SharedAccessKey"], self.parts["SharedAccessKeyName"])
        return self.session.request(method, f"https://{self.via}{path}", json=body, headers=headers, timeout=TIMEOUT)

    def call(self, method, path, body=None, **headers):
        answer = until(path, lambda: (one := self.request(method, path, body, **headers)).status_code != 503 and [one])[
            0
        ]
        assert answer.ok, (method, path, answer.status_code, answer.text)
        return answer.json() if answer.content else None

    def put(self, path, body):
        """Creates or replaces an enrollment or a group."""
        replace = {"If_Match": "*"} if self.request("GET", path).ok else {}
        return self.call("PUT", path, body, **replace)

    def refusal(self, method, path, body=None, **headers):
        answer = self.request(method, path, body, **headers)
        assert not answer.ok, (method, path, answer.text)
        return answer.json()["errorCode"], answer.json()["Message"]

    def find(self, path):
        answer = until(path, lambda: (one := self.request("GET", path)).status_code != 503 and [one])[0]
        assert answer.status_code in (200, 404), answer.text
        return answer.json() if answer.ok else None

    def run(self, *arguments, text=None):
        environment = {**os.environ, "ROOST_CONNECTION_STRING": self.connection_string}
        environment["ROOST_CA"] = os.environ["REQUESTS_CA_BUNDLE"]
        command = [self.binary, *arguments, "--via", self.via]
        return subprocess.run(command, env=environment, input=text, capture_output=True, text=True, check=False)

    def roost(self, *arguments, text=None):
        done = self.run(*arguments, text=text)
        assert done.returncode == 0, done
        return done.stdout.strip()


class Device:
    """A device with a key or a certificate's file."""

    def __init__(self, host, scope, name, key=None, certificate=None):
        self.host, self.scope, self.name, self.key, self.certificate = host, scope, name, key, certificate
        self.seconds, self.session = 3600, requests.Session()

    def token(self):
        return token(f"{self.scope}/registrations/{self.name}", self.key, "registration", self.seconds)

    def request(self, method, path, **options):
        url = f"https://{self.host}/{self.scope}/registrations/{self.name}{path}?api-version=2021-06-01"
        headers = {"Authorization": self.token()} if self.key else {}
        return self.session.request(method, url, headers=headers, cert=self.certificate, timeout=TIMEOUT, **options)

    def begin(self, **fields):
        answer = self.request("PUT", "/register", json={"registrationId": self.name, **fields})
        assert (answer.status_code, answer.headers.get("Retry-After")) == (202, "1"), (answer.status_code, answer.text)
        assert answer.json()["registrationState"] == {"registrationId": self.name, "status": "assigning"}
        return answer.json()["operationId"]

    def finish(self, operation):
        def poll():
            answer = self.request("GET", f"/operations/{operation}")
            assert answer.status_code in (200, 202), answer.text
            return answer.status_code == 200 and answer.json()["registrationState"]

        return until(f"the registration of {self.name}", poll)

    def register(self, **fields):
        return self.finish(self.begin(**fields))
