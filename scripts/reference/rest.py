"""Generates the REST reference from the OpenAPI document that a temporary one-validator devnet serves."""

import json
import re
import socket
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from page import GenerationError, document, link, paragraph, sentence, table

type Json = dict[str, Any]
type Response = tuple[str, Json]

SHARED = "Shared parameters"
START_ATTEMPTS = 3
TIMEOUT_SECONDS = 60
PORTS_PER_NODE = 10
# Validation keywords that are not listed here would be missing from the page, so they are errors.
# A pattern only restates the description of its parameter, so it is not shown.
SCHEMA_KEYWORDS = {"maximum", "pattern", "$ref", "type", "format", "minimum", "items", "maxItems", "description"}
OBJECT_KEYWORDS = {"type", "description", "required", "properties", "additionalProperties"}


def free_base_port() -> int:
    """Finds consecutive free loopback ports below the ephemeral range, where no outgoing connection can take them."""
    for base in range(10_000, 20_000, PORTS_PER_NODE):
        try:
            for port in range(base, base + PORTS_PER_NODE):
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", port))
        except OSError:
            continue
        return base
    raise GenerationError("found no free loopback ports for a devnet")


def wait_for_url(devnet: subprocess.Popen[bytes], log: Path) -> str | None:
    """Returns the REST address that the devnet prints when it is ready, or None if it fails to start."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while devnet.poll() is None and time.monotonic() < deadline:
        if ready := re.search(r"REST (http://127\.0\.0\.1:\d+)\s", log.read_text(errors="replace")):
            return ready[1]
        time.sleep(0.05)
    return None


def fetch_openapi(node: Path) -> Json:
    # Another process can take a port between the probe and the start of the node.
    for _ in range(START_ATTEMPTS):
        with tempfile.TemporaryDirectory(prefix="bizra-reference-") as directory:
            log = Path(directory, "output")
            command = [str(node), "devnet", "--validators=1", "--accounts=1", "--stop-on-stdin-close"]
            command += [f"--dir={directory}/devnet", f"--base-port={free_base_port()}"]
            with log.open("wb") as output:
                devnet = subprocess.Popen(command, env={}, stdin=subprocess.PIPE, stdout=output, stderr=output)
            try:
                if url := wait_for_url(devnet, log):
                    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
                    with without_proxy.open(f"{url}/v1/openapi.json", timeout=TIMEOUT_SECONDS) as response:
                        openapi: Json = json.load(response)
                    return openapi
            finally:
                try:
                    # Closing standard input stops the devnet.
                    devnet.communicate(timeout=TIMEOUT_SECONDS)
                except subprocess.TimeoutExpired:
                    devnet.kill()
                    devnet.wait()
            failure = log.read_text(errors="replace")
    raise GenerationError(f"the devnet did not start:\n{failure}")


def check_keywords(schema: Json, supported: set[str]) -> None:
    if unknown := schema.keys() - supported:
        raise GenerationError(f"unsupported OpenAPI keywords {sorted(unknown)} in {json.dumps(schema)}")


def type_name(schema: Json) -> str:
    if schema.keys() == {"oneOf"}:
        return " or ".join(type_name(choice) for choice in schema["oneOf"])
    check_keywords(schema, SCHEMA_KEYWORDS)
    if "$ref" in schema:
        name = schema["$ref"].removeprefix("#/components/schemas/")
        return link(name, name)
    names = []
    for name in schema["type"] if isinstance(schema["type"], list) else [schema["type"]]:
        if name == "array":
            name = f"array of {type_name(schema['items'])}"
            if "maxItems" in schema:
                name += f" (at most {schema['maxItems']})"
        elif name == "integer" and schema.get("minimum") == 0:
            name = f"u{schema['format']}" if "format" in schema else "unsigned integer"
        elif name != "null" and "maximum" in schema:
            name += f" ({schema['minimum']} to {schema['maximum']})"
        elif name != "null" and "minimum" in schema:
            name += f" (at least {schema['minimum']})"
        names.append(name)
    return " or ".join(names)


def body(message: Json) -> str:
    content = message.get("content", {})
    bodies = (f"{type_name(each['schema'])} as `{media_type}`" for media_type, each in content.items())
    return ", ".join(each.removesuffix(" as `application/json`") for each in bodies)


def description(item: Json) -> str:
    # An optional object is a choice between the described reference and null.
    item = item.get("oneOf", [item])[0]
    return sentence(item.get("description", ""))


def label(name: str, is_required: bool) -> str:
    return f"`{name}`" if is_required else f"`{name}`?"


def parameter_table(parameters: list[Json]) -> str:
    def name(parameter: Json) -> str:
        place = "" if parameter["in"] in ("path", "query") else f" ({parameter['in']})"
        return label(parameter["name"], parameter["required"]) + place

    rows = ([name(each), type_name(each["schema"]), description(each)] for each in parameters)
    return table(["Parameter", "Type", "Description"], rows)


def response_blocks(responses: list[Response]) -> list[str]:
    return [paragraph(f"Response {status}: {sentence(body(each))} {description(each)}") for status, each in responses]


def repeated(parameters: list[Json]) -> list[Json]:
    """Returns the most frequent definition of each name, if several routes have it."""
    ranked = sorted((each for each in parameters if parameters.count(each) > 1), key=parameters.count)
    return [each for _, each in sorted({each["name"]: each for each in ranked}.items())]


def common[Item](lists: list[list[Item]]) -> list[Item]:
    """Returns the items that are in every list."""
    return [item for item in lists[0] if all(item in each for each in lists)]


def route_blocks(
    route: str, operation: Json, implied: list[Json], shared: list[Json], shared_responses: list[Response]
) -> Iterator[str]:
    yield f"### `{route}`"
    yield paragraph(operation["summary"])
    yield paragraph(description(operation))
    parameters = [each for each in operation.get("parameters", []) if each not in implied]
    if own := [each for each in parameters if each not in shared]:
        yield parameter_table(own)
    if names := ", ".join(f"`{each['name']}`" for each in parameters if each in shared):
        yield f"{link(SHARED, SHARED)}: {names}."
    if "requestBody" in operation:
        yield paragraph(f"Request body: {body(operation['requestBody'])}.")
    yield from response_blocks([each for each in operation["responses"].items() if each not in shared_responses])


def schema_blocks(name: str, schema: Json) -> Iterator[str]:
    yield f"### {name}"
    yield paragraph(sentence(schema.get("description", "")))
    if "oneOf" in schema:
        yield paragraph(f"Type: {type_name({'oneOf': schema['oneOf']})}.")
        return
    if "allOf" in schema:
        included, schema = schema["allOf"]
        yield paragraph(f"Includes the fields of {type_name(included)}.")
    check_keywords(schema, OBJECT_KEYWORDS)
    rows = (
        [label(field, field in schema.get("required", [])), type_name(each), description(each)]
        for field, each in schema["properties"].items()
    )
    yield table(["Field", "Type", "Description"], rows)
    if schema.get("additionalProperties") is False:
        yield "No other fields are allowed."


def render(openapi: Json) -> str:
    routes = {
        f"{method.upper()} {path}": operation
        for path, methods in openapi["paths"].items()
        for method, operation in methods.items()
    }
    blocks = [
        paragraph(
            """This page lists the routes and schemas of the REST API, which every node serves on port 7300. The same
            definitions are available from `GET /v1/openapi.json`. For limits, timeouts and error reasons, see the
            [API reference](api.md#rest)."""
        ),
        paragraph(openapi["info"]["description"]),
        paragraph(
            """A question mark follows the name of an optional parameter or field. Unless stated otherwise, bodies are
            `application/json`, and parameters that are not in the path are in the query."""
        ),
    ]
    parameters = {route: operation.get("parameters", []) for route, operation in routes.items()}
    shared = repeated([each for listed in parameters.values() for each in listed])
    blocks += [f"## {SHARED}", parameter_table(shared), "## Routes"]
    queries = [route for route in routes if route.startswith("GET ")]
    if implied := [each for each in common([parameters[route] for route in queries]) if each in shared]:
        blocks.append("Every `GET` route also accepts " + ", ".join(f"`{each['name']}`" for each in implied) + ".")
    if responses := common([list(each["responses"].items()) for each in routes.values()]):
        blocks += ["Every route can also return these responses:", *response_blocks(responses)]
    for route, operation in routes.items():
        blocks += route_blocks(route, operation, implied if route in queries else [], shared, responses)
    blocks.append("## Schemas")
    for name, schema in openapi["components"]["schemas"].items():
        blocks += schema_blocks(name, schema)
    return document("REST routes and schemas", "the node's OpenAPI document", blocks)


def generate(bin_dir: Path) -> str:
    openapi = fetch_openapi(bin_dir / "bizra-node")
    try:
        return render(openapi)
    except KeyError as error:
        raise GenerationError(f"an item in the OpenAPI document lacks the key {error}") from error
