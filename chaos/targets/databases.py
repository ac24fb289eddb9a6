"""PostgreSQL, with the table of the documentation, and InfluxDB."""

import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import urllib.parse
import urllib.request
from pathlib import Path

from server import MAX_BYTES, PASSWORD, USER, WRONG, Target, arrival, fault, program

DOCUMENTATION = Path(__file__).resolve().parents[2] / "docs/guides/endpoints.md"


class Postgres(Target):
    kind, once = "postgresql", True
    # It refuses to run as root.
    user = "nobody" if os.geteuid() == 0 else None

    def tool(self, name: str) -> str:
        return program(name, *sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True))

    def begin(self):
        (self.folder / "password").write_text(PASSWORD)
        os.chmod(self.key, 0o600)
        for path in [self.folder, *self.folder.iterdir()] if self.user else []:
            shutil.chown(path, self.user)
        create = [self.tool("initdb"), "data", "-U", USER, "--pwfile=password", "-A", "scram-sha-256", "-E", "UTF8", "--no-sync"]
        subprocess.run(create, cwd=self.folder, user=self.user, check=True, stdout=subprocess.DEVNULL)
        super().begin()

    def command(self):
        settings = {"listen_addresses": self.host, "port": self.port, "unix_socket_directories": ""}
        settings |= {"ssl": "on", "ssl_cert_file": self.certificate, "ssl_key_file": self.key}
        return [self.tool("postgres"), "-D", "data", *(f"--{name}={value}" for name, value in settings.items())]

    def start(self):
        super().start()
        self.until(lambda: self.sql("SELECT"))

    def kill(self):
        """Its processes have sessions of their own; SIGQUIT ends all of them without a checkpoint."""
        if self.process and self.process.poll() is None:
            self.process.send_signal(signal.SIGQUIT)
            self.process.wait()

    def url(self, database="postgres"):
        return f"postgresql://{USER}:{PASSWORD}@{self.host}:{self.port}/{database}"

    def sql(self, statement: str) -> str:
        return subprocess.check_output([self.tool("psql"), self.url(), "-XAtc", statement], text=True, stderr=subprocess.DEVNULL)

    def prepare(self):
        table = re.search(r"CREATE TABLE .*?\);", DOCUMENTATION.read_text(), re.DOTALL).group()
        self.sql(f"{table} ALTER TABLE events ADD CONSTRAINT small CHECK (length(body::text) < {MAX_BYTES})")

    def endpoint(self):
        return {"url": self.url(), "table": "public.events"} | self.trust()

    def faults(self):
        return [
            fault({"url": self.url().replace(PASSWORD, WRONG)}, "Unauthorized", "password authentication failed"),
            fault({"table": "absent"}, "NotFound", 'relation "absent" does not exist'),
            fault({"url": self.url("absent")}, "NotFound", 'database "absent" does not exist'),
            fault({"caCertificate": None}, "Transient", "UnknownIssuer"),
        ]

    def read(self):
        rows = self.sql("SELECT json_build_array(device_id, body::text, properties) FROM events ORDER BY partition, sequence")
        return [arrival(*json.loads(row)) for row in rows.splitlines()]


class Influx(Target):
    kind, once = "influxdb", True
    scheme = "https"

    def command(self):
        (self.folder / "influxdb.conf").write_text(f"""
            reporting-disabled = true
            bind-address = "{self.host}:{self.free_port()}"
            [meta]
            dir = "meta"
            [data]
            dir = "data"
            wal-dir = "wal"
            [monitor]
            store-enabled = false
            [http]
            bind-address = "{self.host}:{self.port}"
            auth-enabled = true
            log-enabled = false
            max-body-size = {MAX_BYTES}
            https-enabled = {json.dumps(self.scheme == "https")}
            https-certificate = "{self.certificate}"
            https-private-key = "{self.key}"
        """)
        return [program("influxd"), "run", "-config", "influxdb.conf"]

    def query(self, text: str) -> dict:
        parameters = urllib.parse.urlencode({"q": text, "db": "iot", "u": USER, "p": PASSWORD})
        trust = ssl.create_default_context(cafile=self.ca)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trust))
        with opener.open(f"{self.scheme}://{self.host}:{self.port}/query?{parameters}", b"") as answer:
            return json.load(answer)["results"][0]

    def prepare(self):
        self.query(f"CREATE USER {USER} WITH PASSWORD '{PASSWORD}' WITH ALL PRIVILEGES")
        self.query("CREATE DATABASE iot")

    def url(self, database="iot"):
        return f"{self.scheme}://{self.host}:{self.port}/write?db={database}"

    def endpoint(self):
        return {"url": self.url(), "username": USER, "password": PASSWORD} | self.trust()

    def faults(self):
        return [
            fault({"password": WRONG}, "Unauthorized", "authorization failed"),
            fault({"url": self.url("absent")}, "NotFound", "database not found"),
        ]

    def read(self):
        found = []
        for series in self.query("SELECT * FROM telemetry GROUP BY *").get("series", []):
            for values in series["values"]:
                body = {name: value for name, value in zip(series["columns"][1:], values[1:]) if value is not None}
                found.append(arrival(series["tags"]["deviceId"], json.dumps(body), series["tags"]))
        return found
