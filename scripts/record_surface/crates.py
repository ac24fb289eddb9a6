"""Loads rustdoc's JSON, and finds the paths by which another crate names its items.

rustdoc omits `#[doc(hidden)]` items and the contents of hidden modules, but keeps the `pub use` lines of the latter.
"""

import json
import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = Any

FORMAT_VERSION = 57
# Crates whose items the test names through another crate.
FACADES = {
    "alloc": "std",
    "core": "std",
    "futures_core": "futures",
    "futures_sink": "futures",
    "http": "reqwest",
    "serde_core": "serde",
    "url": "reqwest",
}
# rustdoc reports where an item is defined, often in a private module. A dependency's item is assumed to be exported
# from the longest of these that contains it, or else from the crate's root (in std: from its top-level module).
PUBLIC_MODULES = [
    "bincode::de",
    "bincode::enc",
    "bincode::error",
    "futures::future",
    "futures::stream",
    "rustls_pki_types::pem",
    "serde::de",
    "serde_json::value",
    "std::os::fd",
    "std::os::unix::net",
    "std::sync::atomic",
    "tokio::io",
    "tokio::net",
    "tokio::runtime",
    "tokio::sync",
    "tokio::sync::broadcast",
    "tokio::sync::mpsc",
    "tokio::sync::oneshot",
    "tokio::sync::watch",
    "tokio::time",
    "tokio_util::sync",
]
# The exceptions to that rule.
REEXPORTS = {
    "rustls::ServerCertVerifier": "rustls::client::danger::ServerCertVerifier",
    "rustls::VerifierBuilderError": "rustls::client::VerifierBuilderError",
    "serde_json::RawValue": "serde_json::value::RawValue",
    "tokio::runtime::JoinHandle": "tokio::task::JoinHandle",
}
MARKED_PATH = re.compile("«(.*?)»")


def tagged(value: Json) -> tuple[str, Json]:
    """Splits a serialized Rust enum into its variant and payload."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def fields_of(item: Json) -> tuple[list[int], bool]:
    """Returns the ids of the public fields of a struct or variant, and whether a pattern can omit `..`."""
    kind, shape = tagged(tagged(item["inner"])[1]["kind"])
    is_closed = "non_exhaustive" not in item["attrs"]
    if shape is None:
        return [], is_closed
    if kind == "tuple":
        return [field for field in shape if field is not None], is_closed and None not in shape
    return shape["fields"], is_closed and not shape["has_stripped_fields"]


class Crate:
    def __init__(self, file: Path) -> None:
        document = json.loads(file.read_text())
        if document["format_version"] != FORMAT_VERSION:
            raise SystemExit(f"{file.name} has format {document['format_version']}; use Rust 1.95 ({FORMAT_VERSION})")
        self.items = {item["id"]: item for item in document["index"].values() if item["crate_id"] == 0}
        self.definitions = {int(key): "::".join(entry["path"]) for key, entry in document["paths"].items()}
        self.name: str = self.items[document["root"]]["name"]
        self.exports = sorted(set(self._exports(document["root"], self.name)))

    def _exports(self, module: int, prefix: str) -> Iterator[tuple[str, int]]:
        for child in self.items[module]["inner"]["module"]["items"]:
            target = self.items[child]["inner"].get("use", self.items[child])
            if self._is_hidden(target["id"]):
                continue
            if target.get("is_glob"):
                yield from self._exports(target["id"], prefix)
                continue
            path = f"{prefix}::{target['name']}"
            yield path, target["id"]
            if target["id"] in self.items and "module" in self.items[target["id"]]["inner"]:
                yield from self._exports(target["id"], path)

    def _is_hidden(self, item: int) -> bool:
        """Whether an id refers to an item of this crate that rustdoc has omitted."""
        return item not in self.items and self.definitions.get(item, self.name).split("::")[0] == self.name

    def impls(self) -> Iterator[Json]:
        for _, item in sorted(self.items.items()):
            impl = item["inner"].get("impl")
            if impl and not impl["blanket_impl"] and not impl["is_negative"]:
                yield impl

    def exhaustive_types(self) -> Iterator[str]:
        for item in self.items.values():
            is_closed_enum = "enum" in item["inner"] and "non_exhaustive" not in item["attrs"]
            if is_closed_enum or ("struct" in item["inner"] and fields_of(item)[1]):
                yield item["name"]


def drop_hidden_reexports(crates: list[Crate]) -> None:
    """Removes the exports that refer to a hidden item of another of these crates."""
    names = {crate.name for crate in crates}
    documented = {crate.definitions.get(item) for crate in crates for item in crate.items}
    for crate in crates:
        crate.exports = [
            (path, item)
            for path, item in crate.exports
            if crate.definitions[item] in documented or crate.definitions[item].split("::")[0] not in names
        ]


class Names:
    """Maps definitions to public paths, which stand between « and » until `abbreviate` imports them."""

    def __init__(self, crates: list[Crate], dependencies: set[str]) -> None:
        self.dependencies = (dependencies | {"std"}) - {crate.name for crate in crates}
        self.unnameable: set[str] = set()
        self.public: dict[str, str] = {}
        # Prefer the defining crate, then the shortest path.
        exports = [
            (item not in crate.items, len(path), path, crate.definitions[item])
            for crate in crates
            for path, item in crate.exports
        ]
        for *_, path, definition in sorted(exports):
            self.public.setdefault(definition, path)

    def path(self, definition: str) -> str:
        """Returns `_` for an item that is not exported, or whose crate the test does not depend on."""
        crate, *modules, name = definition.split("::")
        crate = FACADES.get(crate, crate)
        if crate in self.dependencies:
            parents = ["::".join([crate, *modules[:depth]]) for depth in range(len(modules) + 1)]
            default = parents[1] if crate == "std" else crate
            module = next((parent for parent in reversed(parents) if parent in PUBLIC_MODULES), default)
            path = f"{module}::{name}"
            return f"«{REEXPORTS.get(path, path)}»"
        if definition in self.public:
            return f"«{self.public[definition]}»"
        self.unnameable.add(definition)
        return "_"

    @staticmethod
    def abbreviate(lines: list[str]) -> str:
        """Imports the most used path of each name, and leaves the others qualified."""
        source = "\n".join(lines)
        owners: dict[str, str] = {}
        for path, _ in Counter(MARKED_PATH.findall(source)).most_common():
            owners.setdefault(path.rpartition("::")[2], path)
        short = {path: name for name, path in owners.items()}
        modules = defaultdict(list)
        for path, name in sorted(short.items()):
            modules[path.rpartition("::")[0]].append(name)
        imports = "".join(f"use {module}::{{{', '.join(names)}}};\n" for module, names in modules.items())
        return imports + MARKED_PATH.sub(lambda match: short.get(match[1], match[1]), source)
