"""A device that requests certificates by registration, over MQTT and over EST."""

import base64
import contextlib
import http.client
import json
import socket
import ssl
import tempfile
import time
import uuid
import warnings
from dataclasses import dataclass, replace

import paho.mqtt.client as mqtt
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, pkcs7
from dev_cluster import TIMEOUT, token, until

# The hub lists certificates in the order of the chain, whereas DER would sort them.
warnings.filterwarnings("ignore", "PKCS#7 certificates could not be parsed as DER")


class Refused(Exception):
    """`code` is an error code, the HTTP status of EST, or the return code of CONNACK."""

    def __init__(self, code, text="", retry_after=None):
        super().__init__(code, text)
        self.code, self.text, self.retry_after = code, text, retry_after


def refused(code, request, *arguments, **options):
    try:
        request(*arguments, **options)
    except Refused as error:
        assert error.code == code, f"{request.__name__}: expected {code}, got {error}"
        return error
    raise AssertionError(f"{request.__name__}: expected {code}, but it succeeded")


def new_key():
    return ec.generate_private_key(ec.SECP256R1())


def encode(data):
    return base64.b64encode(data).decode()


def csr(name, key=None, extensions=()):
    builder = x509.CertificateSigningRequestBuilder(x509.Name.from_rfc4514_string(f"CN={name}"))
    for extension in extensions:
        builder = builder.add_extension(extension, False)
    return encode(builder.sign(key or new_key(), hashes.SHA256()).public_bytes(Encoding.DER))


def parse_chain(texts):
    return [x509.load_der_x509_certificate(base64.b64decode(text)) for text in texts]


class Connection(contextlib.AbstractContextManager):
    """A paho client on the caller's thread."""

    def __init__(self, device, username, password):
        self.name, self.messages, codes = device.name, [], []
        self.client = mqtt.Client(device.name)
        self.client.tls_set_context(device.tls())
        self.client.username_pw_set(username, password)
        self.client.on_connect = lambda _client, _data, _flags, code: codes.append(code)
        self.client.on_message = lambda _client, _data, message: self.messages.append(message)
        self.client.connect(device.address, 8883)
        self.client.socket().setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if code := self.next_of(codes):
            raise Refused(code)

    def __exit__(self, *_):
        self.client.disconnect()

    def next_of(self, items):
        deadline = time.monotonic() + TIMEOUT
        while not items:
            assert time.monotonic() < deadline, "the hub does not respond"
            if self.client.loop() and not items:
                raise ConnectionError("the connection has closed")
        return items.pop(0)

    def subscribe(self, topic):
        grants = []
        self.client.on_subscribe = lambda _client, _data, _id, granted: grants.extend(granted)
        self.client.subscribe(topic, 1)
        assert self.next_of(grants) in (0, 1)

    def exchange(self, body):
        rid = uuid.uuid4()
        self.client.publish(f"$iothub/credentials/POST/issueCertificate/?$rid={rid}", body, 1)
        first = self.next_of(self.messages)
        fields = json.loads(first.payload)
        assert first.topic == f"$iothub/credentials/res/{fields.get('errorCode', 202000) // 1000}/?$rid={rid}"
        if "errorCode" in fields:
            assert {"trackingId", "timestampUtc", "info"} <= set(fields), fields
            raise Refused(fields["errorCode"], fields["message"], fields.get("retryAfter"))
        second = self.next_of(self.messages)
        result = json.loads(second.payload)
        assert second.topic == f"$iothub/credentials/res/200/?$rid={rid}"
        assert fields["operationExpires"] and fields["correlationId"] == result["correlationId"]
        return parse_chain(result["certificates"])

    def renew(self, request, **fields):
        return self.exchange(json.dumps({"id": self.name, "csr": request, "replace": None, **fields}))


@dataclass(frozen=True)
class Device:
    """Authenticates with an enrollment key in `password`, or with `certificate` and `key`. Requests return a chain."""

    address: str
    trust: str
    host: str
    scope: str
    name: str
    password: str | None = None
    certificate: x509.Certificate | None = None
    key: object = None
    # The certificates that it sends after its own.
    issuers: tuple = ()

    def obtain(self, protocol, key=None):
        """Returns this device with a new certificate as its only credential."""
        key = key or new_key()
        return replace(self, password=None, certificate=protocol(self, csr(self.name, key))[0], key=key)

    def tls(self):
        context = ssl.create_default_context(cafile=self.trust)
        if self.certificate:
            with tempfile.NamedTemporaryFile(buffering=0) as file:
                file.writelines(one.public_bytes(Encoding.PEM) for one in (self.certificate, *self.issuers))
                file.write(self.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
                context.load_cert_chain(file.name)
        return context

    def https(self, method, path, body, headers):
        with contextlib.closing(http.client.HTTPSConnection(self.address, context=self.tls(), timeout=TIMEOUT)) as hub:
            hub.request(method, path, body, {"Host": self.host, **headers})
            response = hub.getresponse()
            return response.status, response.headers, response.read().decode()

    def registration_token(self):
        return token(f"{self.scope}/registrations/{self.name}", self.password, "registration")

    def provisioning(self, method, path, body=None):
        path = f"/{self.scope}/registrations/{self.name}{path}?api-version=2025-07-01-preview"
        headers = {"Authorization": self.registration_token()} if self.password else {}
        status, headers, text = self.https(method, path, body, {"Content-Type": "application/json", **headers})
        if status >= 400:
            raise Refused(json.loads(text)["errorCode"], text, headers["Retry-After"])
        return json.loads(text)

    def register(self, request, **fields):
        begun = self.provisioning("PUT", "/register", json.dumps({"csr": request, **fields}))

        def poll():
            result = self.provisioning("GET", f"/operations/{begun['operationId']}")
            return result["status"] != "assigning" and result["registrationState"]

        state = until("the registration", poll)
        if state["status"] != "assigned":
            assert not state.get("issuedCertificateChain"), state
            raise Refused(state.get("errorCode", state["status"]), state.get("errorMessage"))
        return parse_chain(state.get("issuedCertificateChain", []))

    def register_over_mqtt(self, request):
        username = f"{self.scope}/registrations/{self.name}/api-version=2025-07-01-preview"
        with Connection(self, username, self.registration_token()) as connection:
            connection.subscribe("$dps/registrations/res/#")
            connection.client.publish("$dps/registrations/PUT/iotdps-register/?$rid=1", json.dumps({"csr": request}))
            while (result := json.loads(connection.next_of(connection.messages).payload))["status"] == "assigning":
                query = f"$rid=2&operationId={result['operationId']}"
                connection.client.publish(f"$dps/registrations/GET/iotdps-get-operationstatus/?{query}")
        return parse_chain(result["registrationState"]["issuedCertificateChain"])

    def connect(self, password=None):
        return Connection(self, f"{self.host}/{self.name}/?api-version=2025-08-01-preview", password)

    def check_connects(self):
        self.connect().client.disconnect()

    def renew(self, request):
        with self.connect() as connection:
            return connection.renew(request)

    def est(self, request, path="simpleenroll"):
        headers = {"Content-Type": "application/pkcs10"}
        if self.password:
            headers["Authorization"] = "Basic " + encode(f"{self.name}:{self.password}".encode())
        status, headers, text = self.https("POST" if request else "GET", f"/.well-known/est/{path}", request, headers)
        if status != 200:
            # Bouncy Castle sends its password only after a challenge, which must have no body.
            assert status != 401 or (headers["WWW-Authenticate"].startswith("Basic") and not text), (headers, text)
            raise Refused(status, text, headers["Retry-After"])
        assert headers["Content-Type"].startswith("application/pkcs7-mime"), headers
        assert headers["Content-Transfer-Encoding"] == "base64"
        return pkcs7.load_der_pkcs7_certificates(base64.b64decode(text, validate=True))
