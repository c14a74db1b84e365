"""Generates the `node.toml` reference from the Rust types that define the file.

This is not a Rust parser. It accepts only the constructs that the source uses, as rustfmt formats them. Any other item,
attribute, type or default value is an error, so that the page cannot silently omit or misstate a setting.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from page import GenerationError, document, link, paragraph, table

SOURCE = "node/proto/src/configuration.rs"
PORTS_SOURCE = "node/proto/src/lib.rs"
ROOT_TYPE = "Configuration"
SCALARS = {
    "String": "string",
    "PathBuf": "path",
    "SocketAddr": "IP address and port",
    "bool": "boolean",
    "u64": "integer",
}
STRUCT_OPTIONS = {"deny_unknown_fields", "default"}
ENUM_OPTIONS = {'rename_all = "lowercase"'}
NUMBER_OR_FIT = 'with = "crate::retention"'
MEMBER_OPTIONS = {
    "default",
    "skip",
    'skip_serializing_if = "is_default"',
    'skip_serializing_if = "Vec::is_empty"',
    'skip_serializing_if = "Option::is_none"',
    NUMBER_OR_FIT,
}
ANY_ADDRESS = "let any = |port| SocketAddr::from((Ipv6Addr::UNSPECIFIED, port));"


@dataclass
class Item:
    """A struct, an enum, a field or a variant."""

    name: str = ""
    # "struct", "enum", "variant" or the Rust type of a field.
    kind: str = ""
    doc: str = ""
    options: set[str] = field(default_factory=set)
    members: list[Item] = field(default_factory=list)
    # The values in the `Default` implementation of a struct, as TOML.
    defaults: dict[str, str] = field(default_factory=dict)


def unsupported(what: str) -> GenerationError:
    return GenerationError(f"{SOURCE}: {what}; change the source or extend scripts/reference/node_toml.py")


def parse_value(expression: str, ports: dict[str, str]) -> str:
    if expression in ("true", "false"):
        return expression
    if expression == "Vec::new()":
        return "[]"
    if expression == "None":
        return ""
    if number := re.fullmatch(r"(\d[\d_]*)(?: << (\d+))?", expression):
        return str(int(number[1]) << int(number[2] or 0))
    if (port := re.fullmatch(r"any\(port::(\w+)\)", expression)) and port[1] in ports:
        return f'"[::]:{int(ports[port[1]])}"'
    raise unsupported(f"cannot evaluate the default `{expression}`")


def parse_defaults(block: list[str], ports: dict[str, str]) -> dict[str, str]:
    text = " ".join(" ".join(block).split())
    literal = re.fullmatch(rf"fn default\(\) -> Self {{ (?:{re.escape(ANY_ADDRESS)} )?Self {{ (.*?),? }} }}", text)
    if not literal:
        raise unsupported(f"cannot parse `{text}`")
    pairs = (pair.partition(": ") for pair in literal[1].split(", "))
    return {name: parse_value(expression, ports) for name, _, expression in pairs}


def parse_items(lines: Iterator[str], ports: dict[str, str]) -> list[Item]:
    """Parses the items of the file, or the members of one type."""
    items: list[Item] = []
    item = Item()

    def block() -> list[str]:
        return list(iter(lines.__next__, "}"))

    for line in map(str.strip, lines):
        if line.startswith("///"):
            item.doc = f"{item.doc} {line.removeprefix('///').strip()}".strip()
        elif not line or line.startswith(("//", "use ", "#[derive(")):
            continue
        elif line == "#[default]":
            item.options.add("default")
        elif found := re.fullmatch(r"#\[serde\((.*)\)\]", line):
            item.options.update(found[1].split(", "))
        elif re.fullmatch(r"(fn .*|impl \w+ )\{", line):
            block()
            item = Item()
        elif line.startswith("pub const "):
            item = Item()
        elif found := re.fullmatch(r"impl Default for (\w+) \{", line):
            if not items or items[-1].name != found[1]:
                raise unsupported(f"`{line}` does not follow its type")
            items[-1].defaults = parse_defaults(block(), ports)
        else:
            if found := re.fullmatch(r"pub (struct|enum) (\w+) \{", line):
                item.kind, item.name, item.members = found[1], found[2], parse_items(iter(block()), ports)
            elif found := re.fullmatch(r"pub (\w+): (.+),", line):
                item.name, item.kind = found[1], found[2]
            elif found := re.fullmatch(r"(\w+),", line):
                item.name, item.kind = found[1], "variant"
            else:
                raise unsupported(f"cannot parse `{line}`")
            validate(item)
            items.append(item)
            item = Item()
    return items


def validate(item: Item) -> None:
    if not item.doc:
        raise unsupported(f"`{item.name}` has no doc comment")
    if unknown := item.options - {"struct": STRUCT_OPTIONS, "enum": ENUM_OPTIONS}.get(item.kind, MEMBER_OPTIONS):
        raise unsupported(f"`{item.name}` has the unsupported serde options {sorted(unknown)}")
    if item.kind == "enum" and item.options != ENUM_OPTIONS:
        raise unsupported(f"the variants of `{item.name}` are not renamed to lowercase")


def element_type(member: Item) -> str:
    return re.sub(r"^(?:Vec|Option)<(.+)>$", r"\1", member.kind)


def variant_value(variant: Item) -> str:
    return f'`"{variant.name.lower()}"`'


def default_value(owner: Item, member: Item, target: Item | None) -> str:
    if "default" not in member.options:
        if "default" not in owner.options:
            return "Required"
        if member.name in owner.defaults:
            return f"`{owner.defaults[member.name]}`"
    elif member.kind.startswith("Vec<"):
        return "`[]`"
    elif member.kind.startswith("Option<"):
        return "Unset"
    elif member.kind == "bool":
        return "`false`"
    elif target and target.kind == "enum":
        for variant in target.members:
            if "default" in variant.options:
                return variant_value(variant)
    elif target and "default" in target.options:
        return "The defaults of its keys"
    raise unsupported(f"cannot determine the default of `{owner.name}.{member.name}`")


def section(heading: str, prefix: str, owner: Item, types: dict[str, Item]) -> list[str]:
    """Renders a type, followed by the types of its fields."""
    # The doc comments of the types begin by naming their key, which the heading already does.
    introduction = re.sub(r"^(?:(?:Section|Field|One) )?`[^`]+`[.:] ?", "", owner.doc)
    blocks = [f"## {heading}", paragraph(introduction[:1].upper() + introduction[1:])]
    if owner.kind == "enum":
        return [*blocks, table(["Value", "Meaning"], ([variant_value(each), each.doc] for each in owner.members))]
    rows, nested = [], []
    for member in owner.members:
        if "skip" in member.options:
            continue
        key, element = prefix + member.name, element_type(member)
        is_array = member.kind.startswith("Vec<")
        if target := types.get(element):
            title = f"`{key}`" if target.kind == "enum" else f"`[[{key}]]`" if is_array else f"`[{key}]`"
            name = link("string" if target.kind == "enum" else "table", title)
            nested += section(title, f"{key}.", target, types)
        elif element in SCALARS:
            name = SCALARS[element] + (' or `"fit"`' if NUMBER_OR_FIT in member.options else "")
        else:
            raise unsupported(f"`{owner.name}.{member.name}` has the unsupported type `{member.kind}`")
        name = f"array of {name}" if is_array else name
        rows.append([f"`{member.name}`", name, default_value(owner, member, target), member.doc])
    return [*blocks, table(["Key", "Type", "Default", "Description"], rows), *nested]


def generate(root: Path) -> str:
    ports = dict(re.findall(r"pub const (\w+): u16 = ([\d_]+);", (root / PORTS_SOURCE).read_text(encoding="utf-8")))
    lines = (root / SOURCE).read_text(encoding="utf-8").splitlines()
    types = {item.name: item for item in parse_items(iter(lines), ports)}
    if ROOT_TYPE not in types:
        raise unsupported(f"cannot find `{ROOT_TYPE}`")
    introduction = [
        paragraph(
            """`node.toml` is the configuration file that [`bizra-node run`](cli.md#bizra-node-run) reads. On
            Kubernetes, the operator writes it to the ConfigMap `<node>-config` and overwrites manual changes, so set
            the fields of the [resources](resources.md) instead. Write the file yourself only to run a node without the
            operator. For a working example, run `bizra-node devnet` and read `devnet/v0/node.toml`."""
        ),
        paragraph(
            """A node rejects a file that contains an unknown key. A relative path starts at the working directory of
            the process, not at this file, and `~` is not expanded."""
        ),
    ]
    return document(
        "node.toml reference", SOURCE, introduction + section("Top-level keys", "", types[ROOT_TYPE], types)
    )
