"""Runs `roost backup --follow`, and compares what its archive restores with the hub, row by row."""

import ctypes
import hashlib
import json
import os
import struct
import subprocess
import time
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

TIMEOUT_SECONDS = 180
MAGIC = b"roost-backup\n"
MAX_PAYLOAD = 16 << 20
# Kind, partition and length.
FRAME_HEAD = struct.Struct("<BHI")
ROWS, DISCARD, EVENTS, FILES = 2, 3, 4, 6
# Table, length of the key and length of the value.
ROW_HEAD = struct.Struct("<BII")
COUNTERS, MEMBERSHIP = (0, b"\x00"), (0, b"\x01")
# Reading a backup adds to the audit log, which uses up entity tags.
AUDIT_PREFIX = (0, b"\x07\x0f")
# The fields of the counters that hold the log's index, its term, and the last entity tag.
IGNORED_COUNTERS = {3, 4, 14}
# The table under which the contents of files are compared.
FILE_TABLE = -1

Rows = dict[tuple[int, bytes], bytes]


def iso(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def split_rows(content: bytes) -> Iterator[tuple[tuple[int, bytes], bytes]]:
    end = 0
    while end < len(content):
        table, key_length, value_length = ROW_HEAD.unpack_from(content, end)
        key = end + ROW_HEAD.size
        value = key + key_length
        end = value + value_length
        yield (table, content[key:value]), content[value:end]


def split_varints(row: bytes) -> Iterator[bytes]:
    while row:
        length = {251: 3, 252: 5, 253: 9}.get(row[0], 1)
        yield row[:length]
        row = row[length:]


def decompress(frame: bytes, buffer: ctypes.Array[ctypes.c_char]) -> bytes:
    function = ctypes.CDLL("libzstd.so.1").ZSTD_decompress
    function.argtypes = [ctypes.c_char_p, ctypes.c_size_t] * 2
    function.restype = ctypes.c_ssize_t
    size = function(buffer, len(buffer), frame, len(frame))
    assert size >= 0, "a zstd frame is damaged"
    return ctypes.string_at(buffer, size)


def plain_rows(page: bytes, buffer: ctypes.Array[ctypes.c_char]) -> Iterator[bytes]:
    """Yields a row for each batch of a page. `storage/partition/src/pack.rs` has the layout of packs."""
    for (table, _), value in split_rows(page):
        is_pack = value[0] == 2
        content = decompress(value[29:-8], buffer) if is_pack else len(value).to_bytes(4, "little") + value
        while content:
            end = 4 + int.from_bytes(content[:4], "little")
            batch, content = content[4:end], content[end:]
            yield ROW_HEAD.pack(table, 8, len(batch)) + batch[8:0:-1] + batch


def uncompressed(backup: bytes) -> bytes:
    """Converts a backup to format 1, without correcting its checksums."""
    if not backup.startswith((MAGIC + b"\x02", MAGIC + b"\x03")):
        return backup
    buffer = ctypes.create_string_buffer(MAX_PAYLOAD)
    parts, offset = [MAGIC, b"\x01"], len(MAGIC) + 1
    while offset < len(backup):
        kind, partition, length = FRAME_HEAD.unpack_from(backup, offset)
        offset += FRAME_HEAD.size
        payload = decompress(backup[offset : offset + length], buffer)
        if kind == EVENTS:
            payload = b"".join(plain_rows(payload, buffer))
        parts += [FRAME_HEAD.pack(kind, partition, len(payload)), payload, bytes(4)]
        offset += length + 4
    return b"".join(parts)


def read_backup(backup: bytes) -> dict[int, Rows]:
    """Returns each partition's rows, events and files, without its membership, log position and audit log."""
    partitions: dict[int, Rows] = defaultdict(dict)
    content, digest = b"", hashlib.sha256()
    backup, offset = uncompressed(backup), len(MAGIC) + 1
    while offset < len(backup):
        kind, partition, length = FRAME_HEAD.unpack_from(backup, offset)
        offset += FRAME_HEAD.size
        payload = backup[offset : offset + length]
        offset += length + 4
        rows = partitions[partition]
        if kind == ROWS and payload[1] == 0:
            rows.update(split_rows(payload[10:-8]))
        elif kind == EVENTS:
            rows.update(split_rows(payload))
        elif kind == DISCARD:
            rows.clear()
        elif kind == FILES and payload[0] == 0:
            content, digest = payload[1:], hashlib.sha256()
        elif kind == FILES:
            digest.update(payload[1:])
            rows[FILE_TABLE, content] = digest.digest()
    for rows in partitions.values():
        rows.pop(MEMBERSHIP, None)
        for table, key in list(rows):
            if (table, key[:2]) == AUDIT_PREFIX:
                del rows[table, key]
        counters = enumerate(split_varints(rows[COUNTERS]))
        rows[COUNTERS] = b"".join(value for index, value in counters if index not in IGNORED_COUNTERS)
    return partitions


@dataclass
class Follower:
    binary: str
    target: str
    log: Path
    hub_options: list[str]
    follow_options: list[str]
    store_options: list[str] = field(default_factory=list)
    key_options: list[str] = field(default_factory=list)
    environment: dict[str, str] = field(default_factory=dict)

    def __enter__(self) -> Follower:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def start(self) -> None:
        options = [*self.hub_options, *self.follow_options, *self.store_options]
        # The follower retries for ever, so it must not outlive a test that is killed.
        command = ["setpriv", "--pdeathsig", "KILL", self.binary, "backup", self.target, "--follow", *options]
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | self.environment)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def attempt(self, *words: str) -> subprocess.CompletedProcess[bytes]:
        environment = os.environ | self.environment
        return subprocess.run([self.binary, *words], capture_output=True, env=environment, timeout=TIMEOUT_SECONDS)

    def run(self, *words: str) -> bytes:
        done = self.attempt(*words)
        assert done.returncode == 0, f"roost {words}: {done.stderr.decode()}"
        return done.stdout

    def ranges(self) -> list[list[float]]:
        """Returns the first and last time of each restorable range."""
        listed = self.attempt("backup", "list", self.target, "--json", *self.store_options)
        return [
            [datetime.fromisoformat(found[end]).timestamp() for end in ("from", "to")]
            for timeline in json.loads(listed.stdout or b"[]")
            for found in timeline["ranges"]
        ]

    def wait_for(self, at: float) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        # A listing is costly, and cannot contain a time that is still to come.
        time.sleep(max(0, at - time.time()))
        while not any(last >= at for _, last in self.ranges()):
            is_waiting = self.process.poll() is None and time.monotonic() < deadline
            assert is_waiting, f"the archive has not reached {iso(at)}:\n{self.log.read_text()[-3000:]}"
            time.sleep(0.2)

    def restore(self, at: str, *options: str) -> bytes:
        return self.run("restore", self.target, "--at", at, *self.store_options, *self.key_options, *options)

    def compare(self) -> int:
        """Asserts that the archive restores the hub's present rows, and returns their number."""
        compared: dict[int, int] = {}
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            before = read_backup(self.run("backup", "-", *self.hub_options))
            at = time.time()
            after = read_backup(self.run("backup", "-", *self.hub_options))
            self.wait_for(at)
            restored = read_backup(self.restore(iso(at), "--out", "-"))
            for partition, rows in before.items():
                # Background work may still change a partition, whose rows at that time are then unknown.
                if rows == after[partition]:
                    keys = sorted({key for key, _ in rows.items() ^ restored[partition].items()})
                    assert not keys, f"{len(keys)} rows of partition {partition} differ at {iso(at)}: {keys[:10]}"
                    compared[partition] = len(rows)
            if compared.keys() == before.keys():
                return sum(compared.values())
        raise AssertionError("the hub's rows keep changing")
