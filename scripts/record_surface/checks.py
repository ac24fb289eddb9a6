"""Generates one line of Rust for each public item, which compiles only while the item is compatible.

The lines use the helpers of tests/tests/surface/helpers.rs.
"""

import re
from collections import defaultdict
from dataclasses import replace

from crates import Crate, Json, Names, fields_of, tagged
from syntax import Generics, Printer, angled, identifier, named_parameters, tuple_of

# Unstable traits, and traits that only reflect a type's private fields.
IGNORED_TRAITS = {"Drop", "Freeze", "RefUnwindSafe", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin", "UnwindSafe"}
# Async functions whose futures are not `Send`, which rustdoc does not report.
LOCAL_FUTURES = {
    "roost_chaos::nemesis::run",
    "roost_chaos::nemesis::run_until",
    "roost_chaos::upgrade::run",
    "roost_chaos::upgrade::run_short",
}
# Names for the elided lifetimes of an impl's header and of a function's result.
IMPL_LIFETIME = "'imp"
RESULT_LIFETIME = "'ret"


def has_placeholder(source: str) -> bool:
    """Whether `_` stands for an unnameable type, which Rust allows only inside a function's body."""
    return re.search(r"(?<![\w'])_(?!\w)", source) is not None


class Checks:
    def __init__(self, names: Names) -> None:
        self.names = names
        self.lines: list[str] = []

    def add_crate(self, crate: Crate) -> None:
        printer = Printer(crate, self.names)
        for path, item in crate.exports:
            if item in crate.items and "module" not in crate.items[item]["inner"]:
                self.add_item(printer, path, crate.items[item])
            else:
                self.lines.append(f"use {path} as _;")
        traits: dict[tuple[str, Generics], list[str]] = defaultdict(list)
        for impl in crate.impls():
            header = replace(printer, elided=IMPL_LIFETIME)
            owner = header.type(impl["for"])
            if has_placeholder(owner):
                continue
            header = replace(header, self_type=owner)
            generics = header.generics(impl["generics"])
            members = [crate.items[member] for member in impl["items"] if member in crate.items]
            if not impl["trait"]:
                for member in members:
                    self.add_member(replace(printer, self_type=owner), f"<{owner}>", member, generics)
            elif impl["trait"]["path"] not in IGNORED_TRAITS:
                bound = trait_bound(header, impl["trait"], members)
                if not has_placeholder(bound + generics.declaration() + generics.where()):
                    traits[owner, generics].append(bound)
        for (owner, generics), bounds in traits.items():
            self.emit(generics, f"(v: *const {owner}) -> *const (impl {' + '.join(bounds)} + ?Sized)", "v")

    def emit(self, generics: Generics, signature: str, body: str, keyword: str = "fn") -> None:
        rest = f"{signature}{generics.where()} {{ {body} }}"
        generics += Generics(tuple(name for name in (IMPL_LIFETIME, RESULT_LIFETIME) if name in rest))
        self.lines.append(f"{keyword} f{len(self.lines)}{generics.declaration()}{rest}")

    def add_item(self, printer: Printer, path: str, item: Json) -> None:
        kind, inner = tagged(item["inner"])
        if kind == "function":
            return self.add_function(printer, path, inner, Generics())
        if kind in ("constant", "static"):
            return self.add_constant(printer, path, inner, Generics())
        if kind not in ("struct", "enum", "type_alias", "trait"):
            raise SystemExit(f"unsupported item: {kind} {path}")
        path = f"«{path}»"
        applied = path + angled(one["name"] for one in inner["generics"]["params"])
        if kind == "trait":
            return self.add_trait(printer, applied, inner)
        printer = replace(printer, self_type=applied)
        if kind == "type_alias":
            body = f"has_type::<{printer.type(inner['type'])}>(v);"
        elif kind == "struct":
            body = f"match v {{ {match_arm(printer, path, item)} }}"
        else:
            variants = [printer.crate.items[variant] for variant in inner["variants"]]
            arms = [match_arm(printer, f"{path}::{variant['name']}", variant) for variant in variants]
            if "non_exhaustive" in item["attrs"] or inner["has_stripped_variants"]:
                arms.append("_ => {}")
            body = f"match {'v' if arms else '*v'} {{ {' '.join(arms)} }}"
        self.emit(printer.generics(inner["generics"]), f"(v: &{applied})", body)

    def add_member(self, printer: Printer, owner: str, item: Json, generics: Generics) -> None:
        kind, inner = tagged(item["inner"])
        path = f"{owner}::{identifier(item['name'])}"
        if kind == "function":
            self.add_function(printer, path, inner, generics)
        elif kind == "assoc_const":
            self.add_constant(printer, path, inner, generics)

    def add_constant(self, printer: Printer, path: str, constant: Json, generics: Generics) -> None:
        self.emit(generics, "()", f"has_type::<{printer.type(constant['type'])}>(&{path});")

    def add_function(self, printer: Printer, path: str, function: Json, generics: Generics) -> None:
        generics += printer.generics(function["generics"])
        inputs, output = free_signature(printer, function["sig"])
        arguments = tuple_of(inputs)
        types = [one["name"] for one in named_parameters(function["generics"]) if "lifetime" not in one["kind"]]
        callee = f"{path}::{angled(types)}" if types else path
        call = f"call({callee}, v)"
        if function["header"]["is_async"]:
            # A generic function's future is `Send` only if its arguments are.
            is_generic = "impl " in arguments or any(not one.startswith("'") for one in generics.parameters)
            is_local = is_generic or re.sub("[<«»>]", "", path) in LOCAL_FUTURES
            call = f"awaited({call})" if is_local else f"awaited(sendable({call}))"
        if has_placeholder(arguments):
            self.emit(generics, "()", f"let v: {arguments} = any(); let _: ({output},) = {call};")
        elif has_placeholder(output):
            self.emit(generics, f"(v: {arguments})", f"let _: ({output},) = {call};")
        else:
            self.emit(generics, f"(v: {arguments}) -> ({output},)", call)
        if function["header"]["is_const"]:
            values = ", ".join("any()" for _ in inputs)
            self.emit(generics, "()", f"std::mem::forget({callee}({values}));", "const fn")

    def add_trait(self, printer: Printer, path: str, trait: Json) -> None:
        members = [printer.crate.items[member] for member in trait["items"]]
        caller = replace(printer, self_type="This")
        generics = caller.generics(trait["generics"]) + Generics((f"This: {path}",))
        self.emit(generics, f"(v: This) -> impl {caller.bounds(trait['bounds']) or 'Sized'}", "v")
        for member in members:
            self.add_member(caller, f"<This as {path}>", member, generics)
        if trait["is_dyn_compatible"]:
            bindings = [f"{one['name']} = This::{one['name']}" for one in members if "assoc_type" in one["inner"]]
            self.emit(generics, f"(v: &This) -> &dyn {path}{angled(bindings)}", "v")
        impls = [printer.crate.items[impl]["inner"]["impl"] for impl in trait["implementations"]]
        # An implementation would conflict with a blanket one.
        if not any("generic" in impl["for"] for impl in impls):
            self.lines.append(implementation(printer, path, trait, members))


def trait_bound(printer: Printer, trait: Json, members: list[Json]) -> str:
    """Prints an implemented trait with its associated types, such as `FromStr<Err = InvalidId>`."""
    types = [member for member in members if "assoc_type" in member["inner"]]
    bindings = [f"{one['name']} = {printer.type(one['inner']['assoc_type']['type'])}" for one in types]
    return printer.path(trait, [binding for binding in bindings if not has_placeholder(binding)])


def match_arm(printer: Printer, path: str, item: Json) -> str:
    """Destructures a struct or variant, and checks the type of each field."""
    fields, is_exhaustive = fields_of(item)
    if is_exhaustive and tagged(item["inner"])[1]["kind"] in ("unit", "plain"):
        # Qualified, because a bare name would become a binding if the struct gained fields.
        return f"{path if 'variant' in item['inner'] else path.strip('«»')} => {{}}"
    patterns = []
    body = ""
    for number, field in enumerate(printer.crate.items[field] for field in fields):
        patterns.append(f"{identifier(field['name'])}: v{number}")
        body += f"has_type::<{printer.type(field['inner']['struct_field'])}>(v{number}); "
    return f"{path} {{ {', '.join(patterns if is_exhaustive else [*patterns, '..'])} }} => {{ {body}}}"


def free_signature(printer: Printer, signature: Json) -> tuple[list[str], str]:
    """Prints argument and result types. Names the result's lifetime, since elision from `&self` needs a method."""
    result = signature["output"] or {"tuple": []}
    inputs = [printer.type(node) for _, node in signature["inputs"]]
    named = replace(printer, elided=RESULT_LIFETIME)
    if RESULT_LIFETIME in named.type(result):
        for index, (_, node) in enumerate(signature["inputs"]):
            if RESULT_LIFETIME in named.type(node):
                inputs[index] = named.type(node)
                return inputs, named.type(result)
    return inputs, printer.type(result)


def implementation(printer: Printer, path: str, trait: Json, members: list[Json]) -> str:
    """Implements only the required items, for a type that has only the trait's supertraits."""
    generics = printer.generics(trait["generics"]) + Generics(("This",), (f"Self: {printer.bounds(trait['bounds'])}",))
    parameters = ["This"]
    body = ""
    for member in members:
        kind, inner = tagged(member["inner"])
        name = identifier(member["name"])
        if kind == "assoc_type":
            parameters.append(f"This{name}")
            generics += Generics((f"This{name}: {printer.bounds(inner['bounds'])}",))
            body += f"type {name} = This{name}; "
        elif kind == "assoc_const" and inner["value"] is None:
            body += f"const {name}: {printer.type(inner['type'])} = any(); "
        elif kind == "function" and not inner["has_body"]:
            body += method_stub(printer, name, inner)
    header = f"impl{generics.declaration()} {path} for Stub<{tuple_of(parameters)}>{generics.where()}"
    return f"const _: () = {{ struct Stub<T>(T); {header} {{ {body}}} }};"


def method_stub(printer: Printer, name: str, function: Json) -> str:
    generics = printer.generics(function["generics"])
    inputs = [f"{'self' if key == 'self' else '_'}: {printer.type(node)}" for key, node in function["sig"]["inputs"]]
    output = printer.type(function["sig"]["output"] or {"tuple": []})
    keyword = "async fn" if function["header"]["is_async"] else "fn"
    body = "async { any() }" if output.startswith("impl «std::future::Future»") else "any()"
    return f"{keyword} {name}{generics.declaration()}({', '.join(inputs)}) -> {output}{generics.where()} {{ {body} }} "
