"""Markdown building blocks, and the error that every generator raises."""

import textwrap
from collections.abc import Iterable, Sequence

COLUMNS = 120


class GenerationError(Exception):
    """A source of a reference page is unavailable, or has a form that its generator does not support."""


def paragraph(text: str) -> str:
    return textwrap.fill(" ".join(text.split()), COLUMNS, break_long_words=False, break_on_hyphens=False)


def sentence(text: str) -> str:
    """Ends non-empty text with a period."""
    return text if not text or text.endswith(".") else f"{text}."


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    def line(cells: Sequence[str]) -> str:
        return "| " + " | ".join(" ".join(cell.split()).replace("|", r"\|") for cell in cells) + " |"

    return "\n".join(line(cells) for cells in [header, ["---"] * len(header), *rows])


def link(text: str, heading: str) -> str:
    """Links to a heading on the same page, using the anchor that both Git hosts and the site generate."""
    anchor = "".join(letter for letter in heading.lower() if letter.isalnum() or letter in " -_").replace(" ", "-")
    return f"[{text}](#{anchor})"


def document(title: str, source: str, blocks: Iterable[str]) -> str:
    notice = f"<!-- Generated from {source}. Do not edit; run `make generate`. -->"
    return "\n\n".join(block for block in [f"# {title}", notice, *blocks] if block) + "\n"
