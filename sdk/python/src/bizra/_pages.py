"""Follows the cursors of a listing. Any page can be short or empty."""

from collections.abc import Callable, Iterable, Iterator
from typing import Any, Protocol
from urllib.parse import quote

from ._encoding import as_list, as_text
from ._http import bad_response
from .errors import RequestError

_PAGE_ROWS = 1000


class Read(Protocol):
    def __call__[T](self, path: str, convert: Callable[[Any], T]) -> T: ...


class Rows[T](Iterable[T]):
    """Unlike a generator, this is not silently empty in a second loop."""

    def __init__(self, start: Callable[[], Iterator[T]]) -> None:
        self._start = start

    def __iter__(self) -> Iterator[T]:
        return self._start()


def paged[T](read: Read, path: str, field: str, convert: Callable[[Any], T]) -> tuple[Any, Iterable[T]]:
    """Returns the first page, and the rows in `field` of all pages. A row inherits the fields of its page."""

    def convert_page(body: Any) -> tuple[Any, list[T], str]:
        return body, [convert(body | row) for row in as_list(body[field])], as_text(body.get("next", ""))

    path = f"{path}&limit={_PAGE_ROWS}"
    first, first_rows, first_cursor = read(path, convert_page)

    def all_rows() -> Iterator[T]:
        yield from first_rows
        cursor = first_cursor
        while cursor:
            after = cursor
            page, rows, cursor = read(f"{path}&after={quote(after, safe='')}", convert_page)
            if any(gap not in first.get("gaps", []) for gap in page.get("gaps", [])):
                raise RequestError("Pruned", "history was pruned during the listing; request it again")
            if cursor == after:
                raise bad_response("its cursor does not advance")
            yield from rows

    return first, Rows(all_rows)
