"""Prints rustdoc's types, bounds and generics as Rust source."""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from crates import Crate, Json, Names, tagged


def angled(parts: Iterable[str]) -> str:
    joined = ", ".join(parts)
    return f"<{joined}>" if joined else ""


def tuple_of(parts: list[str]) -> str:
    return f"({parts[0]},)" if len(parts) == 1 else f"({', '.join(parts)})"


def identifier(name: str) -> str:
    return f"r#{name}" if name in {"type", "match", "ref", "move", "in", "for", "where", "final", "gen"} else name


def named_parameters(generics: Json) -> list[Json]:
    """Omits the parameters that the compiler adds for `impl Trait` arguments."""
    return [one for one in generics["params"] if not tagged(one["kind"])[1].get("is_synthetic")]


@dataclass(frozen=True)
class Generics:
    parameters: tuple[str, ...] = ()
    predicates: tuple[str, ...] = ()

    def __add__(self, other: "Generics") -> "Generics":
        return Generics(self.parameters + other.parameters, self.predicates + other.predicates)

    def declaration(self) -> str:
        return angled(sorted(self.parameters, key=lambda parameter: not parameter.startswith("'")))

    def where(self) -> str:
        return f" where {', '.join(self.predicates)}" if self.predicates else ""


@dataclass(frozen=True)
class Printer:
    crate: Crate
    names: Names
    self_type: str = "Self"
    # The name given to elided lifetimes.
    elided: str = "'_"

    def type(self, node: Json) -> str:
        kind, inner = tagged(node)
        match kind:
            case "resolved_path":
                return self.path(inner)
            case "generic" | "primitive":
                return {"Self": self.self_type, "never": "!"}.get(inner, str(inner))
            case "tuple":
                return tuple_of([self.type(part) for part in inner])
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref":
                lifetime = f"{self.lifetime(inner['lifetime'])} ".removeprefix("'_ ")
                target = self.type(inner["type"])
                target = f"({target})" if target.startswith(("dyn ", "impl ")) and " + " in target else target
                return f"&{lifetime}{'mut ' if inner['is_mutable'] else ''}{target}"
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                traits = [self.binder(one) + self.path(one["trait"]) for one in inner["traits"]]
                lifetimes = [self.lifetime(inner["lifetime"])] if inner["lifetime"] else []
                return "_" if "_" in traits else f"dyn {' + '.join(traits + lifetimes)}"
            case "function_pointer":
                inputs = [argument for _, argument in inner["sig"]["inputs"]]
                return f"{self.binder(inner)}fn{self.callable(inputs, inner['sig']['output'])}"
            case "qualified_path" if not inner["trait"]["path"]:
                # For the shorthand `D::Error`, rustdoc omits the trait's arguments.
                return f"{self.type(inner['self_type'])}::{inner['name']}"
            case "qualified_path":
                return f"<{self.type(inner['self_type'])} as {self.path(inner['trait'])}>::{inner['name']}"
        raise SystemExit(f"unsupported type in {self.crate.name}: {node}")

    def lifetime(self, name: str | None) -> str:
        return self.elided if name is None or name == "'_" else name

    def callable(self, inputs: list[Json], output: Json) -> str:
        """Prints `(A, B) -> C`, which is its own scope for lifetime elision."""
        printer = replace(self, elided="'_")
        return f"({', '.join(map(printer.type, inputs))})" + (f" -> {printer.type(output)}" if output else "")

    def path(self, node: Json, bindings: Iterable[str] = ()) -> str:
        name = self.names.path(self.crate.definitions.get(node["id"], f"{self.crate.name}::{node['path']}"))
        if name == "_":
            return name
        if not node["args"]:
            return name + angled(bindings)
        kind, inner = tagged(node["args"])
        if kind == "parenthesized":
            return name + self.callable(inner["inputs"], inner["output"])
        constraints = map(self.constraint, inner["constraints"])
        return name + angled([*map(self.argument, inner["args"]), *constraints, *bindings])

    def argument(self, node: Json) -> str:
        kind, inner = tagged(node)
        if kind == "lifetime":
            return self.lifetime(inner)
        return self.type(inner) if kind == "type" else str(inner["expr"])

    def constraint(self, node: Json) -> str:
        kind, inner = tagged(node["binding"])
        value = f" = {self.argument(inner)}" if kind == "equality" else f": {self.bounds(inner)}"
        return f"{node['name']}{value}"

    def binder(self, node: Json) -> str:
        return f"for{angled(one['name'] for one in node['generic_params'])} " if node["generic_params"] else ""

    def bounds(self, nodes: list[Json]) -> str:
        return " + ".join(map(self.bound, nodes))

    def bound(self, node: Json) -> str:
        kind, inner = tagged(node)
        if kind == "outlives":
            return self.lifetime(inner)
        if kind == "use":
            return f"use<{', '.join(self.lifetime(tagged(one)[1]) for one in inner)}>"
        return self.binder(inner) + ("?" if inner["modifier"] == "maybe" else "") + self.path(inner["trait"])

    def generics(self, node: Json) -> Generics:
        parameters = tuple(map(self.parameter, named_parameters(node)))
        return Generics(parameters, tuple(map(self.predicate, node["where_predicates"])))

    def parameter(self, node: Json) -> str:
        kind, inner = tagged(node["kind"])
        if kind == "const":
            return f"const {node['name']}: {self.type(inner['type'])}"
        bounds = " + ".join(inner["outlives"]) if kind == "lifetime" else self.bounds(inner["bounds"])
        return f"{node['name']}: {bounds}".removesuffix(": ")

    def predicate(self, node: Json) -> str:
        kind, inner = tagged(node)
        if kind == "lifetime_predicate":
            return f"{inner['lifetime']}: {' + '.join(inner['outlives'])}"
        return f"{self.binder(inner)}{self.type(inner['type'])}: {self.bounds(inner['bounds'])}"
