"""Stores of files: a folder with JSON lines, MinIO with deflated Avro, Azurite with Avro."""

import base64
import io
import json
import os
import shutil

from server import PASSWORD, USER, WRONG, Target, arrival, fault, program


class Files(Target):
    kind, once, refuses_large = "objects", True, False

    def contents(self) -> dict[str, bytes]:
        raise NotImplementedError

    def read(self):
        import fastavro

        found = []
        for name, content in sorted(self.contents().items()):
            is_json = name.endswith(".json")
            for record in map(json.loads, content.splitlines()) if is_json else fastavro.reader(io.BytesIO(content)):
                body = json.dumps(record["Body"]) if is_json else record["Body"].decode()
                found.append(arrival(record["SystemProperties"]["connectionDeviceId"], body, record["Properties"]))
        return found


class Folder(Files):
    """The nodes' `routing.folder` is `routed` beside their certificates. It is down while it has another name."""

    def begin(self):
        self.root = self.pki / "routed"
        self.root.mkdir(exist_ok=True)

    def down(self):
        self.root.rename(self.root.with_suffix(".away"))

    def up(self):
        # A file that was under way has made its folders anew, as on a share's bare mount point.
        shutil.copytree(self.root.with_suffix(".away"), self.root, dirs_exist_ok=True, copy_function=keep_newer)
        shutil.rmtree(self.root.with_suffix(".away"))

    def endpoint(self):
        return {"url": "folder://archive", "encoding": "JSON", "batchFrequencyInSeconds": 1}

    def contents(self):
        return {str(path): path.read_bytes() for path in self.root.glob("*/archive/**/*.json")}


def keep_newer(source, target):
    if not os.path.exists(target):
        os.rename(source, target)


class Minio(Files):
    environment = {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}

    def command(self):
        (self.folder / "certs").mkdir(exist_ok=True)
        # MinIO takes every block for a certificate, including the revocation list that follows it.
        with open(self.certificate) as chain:
            (self.folder / "certs/public.crt").write_text(chain.read().split("-----BEGIN X509 CRL-----")[0])
        shutil.copy(self.key, self.folder / "certs/private.key")
        return [program("minio"), "server", "--address", f"{self.host}:{self.port}", "--certs-dir", "certs", "data"]

    def client(self):
        import minio
        import urllib3

        pool = urllib3.PoolManager(ca_certs=self.ca)
        return minio.Minio(f"{self.host}:{self.port}", USER, PASSWORD, http_client=pool, region="us-east-1")

    def prepare(self):
        self.client().make_bucket("events")

    def endpoint(self):
        where = {"url": "s3://events/archive", "serviceUrl": f"https://{self.host}:{self.port}"}
        how = {"encoding": "AvroDeflate", "batchFrequencyInSeconds": 1}
        return where | how | {"username": USER, "password": PASSWORD} | self.trust()

    def faults(self):
        return [
            fault({"password": WRONG}, "Unauthorized", "SignatureDoesNotMatch"),
            fault({"url": "s3://absent"}, "NotFound", "NoSuchBucket"),
        ]

    def contents(self):
        client = self.client()
        names = [one.object_name for one in client.list_objects("events", recursive=True)]
        return {name: client.get_object("events", name).read() for name in names}


class Azurite(Files):
    kind, durable = "storageContainers", False
    environment = {"AZURITE_ACCOUNTS": f"{USER}:{base64.b64encode(PASSWORD.encode()).decode()}"}

    def command(self):
        where = ["--blobHost", self.host, "--blobPort", str(self.port), "--cert", self.certificate, "--key", self.key]
        return [program("azurite-blob", os.environ.get("ROOST_NODE_PATH", "") + "/.bin"), *where, "--skipApiVersionCheck", "--disableTelemetry", "--silent"]

    def connection_string(self, password=PASSWORD):
        key = base64.b64encode(password.encode()).decode()
        return f"AccountName={USER};AccountKey={key};BlobEndpoint=https://{self.host}:{self.port}/{USER};"

    def client(self):
        from azure.storage.blob import ContainerClient

        return ContainerClient.from_connection_string(self.connection_string(), "events", connection_verify=self.ca)

    def prepare(self):
        self.client().create_container()

    def endpoint(self):
        where = {"connectionString": self.connection_string(), "containerName": "events"}
        return where | {"batchFrequencyInSeconds": 1} | self.trust()

    def faults(self):
        return [
            fault({"connectionString": self.connection_string(WRONG)}, "Unauthorized", "AuthorizationFailure"),
            fault({"containerName": "absent"}, "NotFound", "ContainerNotFound"),
        ]

    def contents(self):
        client = self.client()
        return {name: client.download_blob(name).readall() for name in client.list_blob_names()}
