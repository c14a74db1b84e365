#!/usr/bin/env python3
"""Converts between a corpus file and a directory with one file for each input, which libFuzzer needs.

A corpus file has one input on each line, in hex. The lines are sorted, so the same inputs always give the same file.
"""

import argparse
import hashlib
import os
from pathlib import Path


def read(corpus):
    return {bytes.fromhex(line) for line in corpus.read_text().splitlines()} if corpus.exists() else set()


def unpack(corpus, directory):
    directory.mkdir(parents=True, exist_ok=True)
    for data in read(corpus):
        (directory / hashlib.sha1(data).hexdigest()).write_bytes(data)


def add(corpus, path):
    """Never removes an input, and replaces the file atomically."""
    inputs = read(corpus) | {file.read_bytes() for file in (path.iterdir() if path.is_dir() else [path])}
    partial = corpus.with_suffix(".partial")
    with partial.open("w") as file:
        file.writelines(f"{data.hex()}\n" for data in sorted(inputs))
        file.flush()
        os.fsync(file.fileno())
    partial.replace(corpus)


commands = {"unpack": unpack, "add": add}
parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("command", choices=commands)
parser.add_argument("corpus", type=Path, help="tests/fuzz/corpus/TARGET.hex; a missing file has no inputs")
parser.add_argument("path", type=Path, help="the directory; `add` also accepts the file of one input")
arguments = parser.parse_args()
try:
    commands[arguments.command](arguments.corpus, arguments.path)
except OSError as error:
    parser.exit(1, f"corpus.py: {error}\n")
except ValueError as error:
    parser.exit(1, f"corpus.py: {arguments.corpus} is damaged ({error}); restore it from Git\n")
