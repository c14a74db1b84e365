"""Follows the event log over server-sent events, and resumes after the last cursor when a connection ends."""

import re
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from contextlib import closing
from typing import NamedTuple
from urllib.parse import urlencode

from ._encoding import as_integer, as_text, parse_json
from ._http import RESPONSE_MAX_BYTES, Transport, bad_response, problem_error
from ._retry import READ_RETRY_SECONDS, Backoff
from .errors import RequestError
from .events import Event, Position


class Cursor(NamedTuple):
    """A cursor's text, and the position with which it begins. Only nodes interpret the rest."""

    text: str
    position: Position

    @classmethod
    def parse(cls, text: str) -> Cursor:
        if not (match := re.fullmatch("([0-9]+:[0-9]+)(:[!-~]+)?", text)):
            raise ValueError(f"expected a cursor or a position of the form HEIGHT:INDEX, not {text!r:.200}")
        return cls(text, Position.parse(match[1]))


def subscribe(
    transport: Transport, query: Mapping[str, str], last: Cursor | None, on_progress: Callable[[str], object] | None
) -> Generator[Event]:
    """Yields the events after `last`. `on_progress` runs outside the retry loop, so its errors reach the caller."""
    with closing(_updates(transport, query, last)) as updates:
        for cursor, event in updates:
            if event:
                yield event
            elif on_progress:
                on_progress(cursor.text)


def _updates(
    transport: Transport, query: Mapping[str, str], last: Cursor | None
) -> Generator[tuple[Cursor, Event | None]]:
    """Yields each new cursor, with its event if it has one."""
    follow = query["follow"] == "true"
    backoff = Backoff(READ_RETRY_SECONDS)
    catching_up = Backoff()

    while True:
        try:
            with closing(_connect(transport, query, last)) as pieces:
                for cursor, event in map(_read, _messages(pieces)):
                    if cursor and _is_new(cursor, event, last):
                        last = cursor
                        yield cursor, event
                    elif not follow:
                        continue
                    # A subscription that has worked once outlasts an outage of any length.
                    backoff = Backoff() if follow else Backoff(READ_RETRY_SECONDS)

            if not follow:
                return
            raise RequestError("NoResponse", "the event stream ended", transient=True)
        except RequestError as error:
            # A new connection can reach a node that has not executed the last event's block yet.
            is_behind = error.reason == "FutureHeight"
            if not error.transient and not is_behind:
                raise

            # A position may be mistyped, but a cursor comes from a node that had its block.
            has_cursor = last is not None and last.text.count(":") > 1
            if follow and is_behind and has_cursor:
                catching_up.sleep_or_raise(error)
            else:
                backoff.sleep_or_raise(error)


def _is_new(cursor: Cursor, event: Event | None, last: Cursor | None) -> bool:
    if last is None or cursor.position > last.position:
        return True
    # A stream opens with the full cursor of the position that it resumes after.
    return event is None and cursor.position == last.position and cursor != last


def _connect(transport: Transport, query: Mapping[str, str], last: Cursor | None) -> Generator[bytes]:
    """Requests cursors, or positions from an older node. Each connection can reach a different version."""
    path = f"/v1/events?{urlencode(query)}"
    try:
        yield from transport.stream(f"{path}&cursors=true", {"Last-Event-ID": last.text} if last else {})
    except RequestError as error:
        if error.status != 400 or "unknown field" not in error.detail:
            raise
        if "accounts" in query or "assets" in query:
            detail = "this node cannot filter by account or asset; upgrade it, or remove the filter"
            raise RequestError("UnsupportedFilter", detail, 400) from error
    else:
        return

    yield from transport.stream(path, {"Last-Event-ID": str(last.position)} if last else {})


def _messages(pieces: Iterable[bytes]) -> Iterator[dict[bytes, bytes]]:
    """Yields the fields of each complete message. Nodes send each field on one line."""
    rest = b""
    message: dict[bytes, bytes] = {}
    for piece in pieces:
        *lines, rest = (rest + piece).split(b"\n")
        if len(rest) > RESPONSE_MAX_BYTES:
            raise bad_response("an event is too large")

        for line in lines:
            name, _, value = line.rstrip(b"\r").partition(b":")
            if name in (b"id", b"event", b"data"):
                message[name] = value.strip()
            elif not line.strip():
                yield message
                message = {}

    if rest or message:
        raise RequestError("NoResponse", "the event stream ended inside an event", transient=True)


def _read(message: dict[bytes, bytes]) -> tuple[Cursor | None, Event | None]:
    """A heartbeat has no event, and from an older node it has no cursor either."""
    try:
        cursor = Cursor.parse(message[b"id"].decode()) if b"id" in message else None
        if b"data" not in message:
            return cursor, None

        fields = parse_json(message[b"data"])
        if message.get(b"event") == b"error":
            raise problem_error(as_integer(fields["status"]), message[b"data"])

        position = Position(as_integer(fields["height"]), as_integer(fields["index"]))
        cursor = cursor or Cursor(str(position), position)
        return cursor, Event(position, as_text(fields["type"]), fields, cursor.text)
    except (ValueError, KeyError, TypeError) as error:
        raise bad_response(repr(error)) from error
