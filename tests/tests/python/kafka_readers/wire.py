"""A Kafka client that never retries, so that a story can send any request and see each error code."""

import re
import socket
import ssl
import struct
from io import BytesIO
from types import SimpleNamespace

from plain.harness import TIMEOUT, equal

PORT = 9093
LATEST, EARLIEST = -1, -2
# The key, the version, and the layouts of request and response. A type is a format of `struct`, `text`, `bytes`, an
# array in brackets, or a nullable structure in braces. A field that a request omits is -1 or null.
APIS = {
    "Produce": (
        (0, 3),
        "transaction:text acks:h timeout:i topics:[name:text partitions:[index:i records:bytes]]",
        "topics:[name:text partitions:[index:i error:h offset:q time:q]] throttle:i",
    ),
    "Fetch": (
        (1, 11),
        "replica:i wait:i min_bytes:i max_bytes:i isolation:b session:i epoch:i "
        "topics:[name:text partitions:[index:i epoch:i offset:q start:q max_bytes:i]] forgotten:[i] rack:text",
        "throttle:i error:h session:i "
        "topics:[name:text partitions:[index:i error:h end:q stable:q start:q aborted:[16s] replica:i records:bytes]]",
    ),
    "ListOffsets": (
        (2, 1),
        "replica:i topics:[name:text partitions:[index:i time:q]]",
        "topics:[name:text partitions:[index:i error:h time:q offset:q]]",
    ),
    "Metadata": (
        (3, 12),
        "topics:[id:16s name:text] create:b operations:b",
        "throttle:i brokers:[id:i host:text port:i rack:text] cluster:text controller:i "
        "topics:[error:h name:text id:16s internal:b "
        "partitions:[error:h index:i leader:i epoch:i replicas:[i] in_sync:[i] offline:[i]] operations:i]",
    ),
    "OffsetCommit": (
        (8, 9),
        "group:text epoch:i member:text instance:text "
        "topics:[name:text partitions:[index:i offset:q epoch:i metadata:text]]",
        "throttle:i topics:[name:text partitions:[index:i error:h]]",
    ),
    "OffsetCommit1": (
        (8, 1),
        "group:text epoch:i member:text topics:[name:text partitions:[index:i offset:q time:q metadata:text]]",
        "topics:[name:text partitions:[index:i error:h]]",
    ),
    "OffsetFetch": (
        (9, 2),
        "group:text topics:[name:text partitions:[i]]",
        "topics:[name:text partitions:[index:i offset:q metadata:text error:h]] error:h",
    ),
    "FindCoordinator": ((10, 1), "group:text kind:b", "throttle:i error:h message:text id:i host:text port:i"),
    "JoinGroup": (
        (11, 5),
        "group:text timeout:i rebalance_timeout:i member:text instance:text kind:text protocols:[name:text data:bytes]",
        "throttle:i error:h epoch:i protocol:text leader:text member:text members:[id:text instance:text data:bytes]",
    ),
    "Heartbeat": ((12, 3), "group:text epoch:i member:text instance:text", "throttle:i error:h"),
    "LeaveGroup": ((13, 0), "group:text member:text", "error:h"),
    "SyncGroup": ((14, 0), "group:text epoch:i member:text assignments:[member:text data:bytes]", "error:h data:bytes"),
    "ListGroups": ((16, 0), "", "error:h groups:[name:text kind:text]"),
    "SaslHandshake": ((17, 1), "mechanism:text", "error:h mechanisms:[text]"),
    "ApiVersions": ((18, 0), "", "error:h apis:[key:h lowest:h highest:h]"),
    "SaslAuthenticate": ((36, 0), "data:bytes", "error:h message:text data:bytes"),
    "DeleteGroups": ((42, 0), "groups:[text]", "throttle:i groups:[name:text error:h]"),
    "ConsumerGroupHeartbeat": (
        (68, 1),
        "group:text member:text epoch:i instance:text rack:text rebalance_timeout:i topics:[text] pattern:text "
        "assignor:text owned:[id:16s partitions:[i]]",
        "throttle:i error:h message:text member:text epoch:i interval:i assignment:{topics:[id:16s partitions:[i]]}",
    ),
}
# In the versions above, these have compact lengths and tagged fields.
FLEXIBLE = {"Metadata", "OffsetCommit", "ConsumerGroupHeartbeat"}


def parse_layout(text):
    tokens = iter(re.findall(r"\w+:?|\S", text + "]"))

    def parse_fields():
        fields = {}
        while (token := next(tokens)) not in "]}":
            if not token.endswith(":"):
                next(tokens)
                return token
            kind = next(tokens)
            fields[token[:-1]] = [parse_fields()] if kind == "[" else (parse_fields(),) if kind == "{" else kind
        return fields

    return parse_fields()


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def read_varint(source):
    [byte] = source.read(1)
    return byte if byte < 128 else byte & 127 | read_varint(source) << 7


def encode(kind, value, is_flexible=False):
    if isinstance(kind, dict):
        assert value.keys() <= kind.keys(), value
        return b"".join(encode(kind[name], value.get(name), is_flexible) for name in kind) + bytes(is_flexible)
    if not isinstance(kind, list) and kind not in ("text", "bytes"):
        return struct.pack(f">{kind}", -1 if value is None else value)
    value = value.encode() if isinstance(value, str) else value
    length = -1 if value is None else len(value)
    prefix = varint(length + 1) if is_flexible else encode("h" if kind == "text" else "i", length)
    if isinstance(value, list):
        value = b"".join(encode(kind[0], item, is_flexible) for item in value)
    return prefix + (value or b"")


def decode(kind, source, is_flexible=False):
    if isinstance(kind, dict):
        fields = {name: decode(kind[name], source, is_flexible) for name in kind}
        assert not is_flexible or read_varint(source) == 0, "unexpected tagged fields"
        return SimpleNamespace(**fields)
    if isinstance(kind, tuple):
        return decode(kind[0], source, is_flexible) if decode("b", source) == 1 else None
    if not isinstance(kind, list) and kind not in ("text", "bytes"):
        return struct.unpack(f">{kind}", source.read(struct.calcsize(kind)))[0]
    length = read_varint(source) - 1 if is_flexible else decode("h" if kind == "text" else "i", source)
    if length < 0:
        return None
    if isinstance(kind, list):
        return [decode(kind[0], source, is_flexible) for _ in range(length)]
    return source.read(length).decode() if kind == "text" else source.read(length)


def batches(partition):
    """Returns the first offset, the last offset and the record count of each batch of a fetched partition."""
    found, at = [], 0
    while at < len(partition.records or b""):
        first, length, delta, count = struct.unpack_from(">qi11xi30xi", partition.records, at)
        found.append((first, first + delta, count))
        at += 12 + length
    return found


def frame(key, version, body=b""):
    return encode("bytes", struct.pack(">hhi", key, version, 7) + encode("text", "wire") + body)


def first_partition(response):
    return response.topics[0].partitions[0]


class Connection:
    """A connection that has not authenticated. Calls raise `ConnectionError` once the node has closed it."""

    def __init__(self, hub, node=0, name=None, source=None):
        address = hub.nodes[node]
        plain = socket.create_connection((address, PORT), TIMEOUT, source and (source, 0))
        self.socket = ssl.create_default_context(cafile=hub.ca).wrap_socket(plain, server_hostname=name or address)
        self.input, self.topic = self.socket.makefile("rb"), None

    def close(self):
        self.input.close()
        self.socket.close()

    def read_frame(self):
        if not (length := self.input.read(4)):
            raise ConnectionResetError("the node has closed the connection")
        return self.input.read(int.from_bytes(length))

    def expect_close(self, data=b""):
        """Sends `data`, and asserts that the node closes the connection without a response."""
        try:
            self.socket.sendall(data)
            raise AssertionError(f"expected the end of the connection, found {self.read_frame()[:200]}")
        except (ConnectionError, ssl.SSLEOFError):
            self.close()

    def send(self, api, version=None, **fields):
        (key, default_version), layout, _ = APIS[api]
        body = bytes(api in FLEXIBLE) + encode(parse_layout(layout), fields, api in FLEXIBLE)
        self.socket.sendall(frame(key, default_version if version is None else version, body))

    def receive(self, api):
        source = BytesIO(self.read_frame())
        equal(decode({"id": "i"}, source, api in FLEXIBLE).id, 7)
        response = decode(parse_layout(APIS[api][2]), source, api in FLEXIBLE)
        equal(source.read(), b"")
        return response

    def call(self, api, **fields):
        self.send(api, **fields)
        return self.receive(api)

    def authenticate(self, password, user="$ConnectionString"):
        equal(self.call("SaslHandshake", mechanism="PLAIN").error, 0)
        return self.call("SaslAuthenticate", data=f"\0{user}\0{password}")

    def metadata(self, *topics):
        return self.call("Metadata", topics=list(topics) or None, create=1, operations=0)

    def select(self, partition, topic=None, **fields):
        return [{"name": topic or self.topic.name, "partitions": [{"index": partition, **fields}]}]

    def send_fetch(self, offset, partition=0, topic=None, wait=30_000, min_bytes=1, max_bytes=1 << 20):
        topics = self.select(partition, topic, offset=offset, max_bytes=max_bytes)
        unused = {"isolation": 0, "session": 0, "forgotten": [], "rack": ""}
        self.send("Fetch", wait=wait, min_bytes=min_bytes, max_bytes=max_bytes, topics=topics, **unused)

    def fetch(self, *arguments, **options):
        self.send_fetch(*arguments, **options)
        return first_partition(self.receive("Fetch"))

    def list_offset(self, time, partition=0, topic=None):
        return first_partition(self.call("ListOffsets", topics=self.select(partition, topic, time=time)))

    def beginning(self):
        """Returns the oldest offset of partition 0. Only a cluster's first hub begins at 0."""
        return self.offsets(EARLIEST)[0]

    def offsets(self, time):
        """Returns each partition's offset at `time`."""
        found = [self.list_offset(time, partition.index) for partition in self.topic.partitions]
        equal({partition.error for partition in found}, {0})
        return {partition.index: partition.offset for partition in found}

    def commit(self, group, offset, partition=0, topic=None, metadata="", member="", **fields):
        """Returns the error code."""
        topics = self.select(partition, topic, offset=offset, metadata=metadata)
        return first_partition(self.call("OffsetCommit", group=group, member=member, topics=topics, **fields)).error

    def committed(self, group):
        response = self.call("OffsetFetch", group=group)
        equal(response.error, 0)
        return {partition.index: partition.offset for topic in response.topics for partition in topic.partitions}

    def groups(self):
        response = self.call("ListGroups")
        equal(response.error, 0)
        return {group.name for group in response.groups}

    def delete(self, group):
        """Returns the error code."""
        return self.call("DeleteGroups", groups=[group]).groups[0].error

    def join_classic(self, group, protocol="range", **fields):
        defaults = {"timeout": 1_800_000, "rebalance_timeout": 300_000, "member": "", "kind": "consumer"}
        fields = defaults | {"group": group, "protocols": [{"name": protocol, "data": b""}]} | fields
        response = self.call("JoinGroup", **fields)
        # MEMBER_ID_REQUIRED
        return self.call("JoinGroup", **fields | {"member": response.member}) if response.error == 79 else response

    def join_consumer(self, group, member, **fields):
        defaults = {"rebalance_timeout": 300_000, "topics": [self.topic.name]}
        return self.heartbeat(group, member, 0, [], **defaults | fields)

    def heartbeat(self, group, member, epoch, owned=None, **fields):
        """Sends a heartbeat of the `consumer` protocol."""
        owned = owned and [{"id": self.topic.id, "partitions": sorted(owned)}]
        return self.call("ConsumerGroupHeartbeat", group=group, member=member, epoch=epoch, owned=owned, **fields)


def connect(hub, password=None, **options):
    """Returns an authenticated connection, by default of the hub's owner."""
    connection = Connection(hub, **options)
    response = connection.authenticate(password or hub.owner)
    assert response.error == 0, response
    [connection.topic] = connection.metadata().topics
    return connection
