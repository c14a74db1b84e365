"""Generates the command-line reference from the `--help` output of each program and subcommand."""

import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from page import COLUMNS, GenerationError, document, link, paragraph, sentence, table

PROGRAMS = ("bizra-node", "bizra-operator", "bizra-projection", "kubectl-bizra")
HELP_TIMEOUT_SECONDS = 30


@dataclass(frozen=True)
class Command:
    name: str
    help: str
    subcommands: list["Command"]

    @property
    def summary(self) -> str:
        return sentence(self.help.splitlines()[0])

    def descendants(self) -> Iterator["Command"]:
        for subcommand in self.subcommands:
            yield subcommand
            yield from subcommand.descendants()


def read_command(program: Path, words: list[str]) -> Command:
    name = " ".join([program.name.replace("kubectl-", "kubectl "), *words])
    # Help shows the current values of environment variables, so the environment must be empty. With no terminal
    # attached, the output has no colors and does not depend on a window size.
    result = subprocess.run(
        [program, *words, "--help"],
        env={},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        encoding="utf-8",
        timeout=HELP_TIMEOUT_SECONDS,
        check=False,
    )
    if result.returncode != 0 or "Usage:" not in result.stdout:
        raise GenerationError(f"`{name} --help` printed no usage (exit code {result.returncode}): {result.stderr}")
    listing = re.search(r"^Commands:\n((?:  .*\n)+)", result.stdout, re.MULTILINE)
    children = re.findall(r"^  (\S+)", listing[1], re.MULTILINE) if listing else []
    if "<COMMAND>" in result.stdout and not children:
        raise GenerationError(f"cannot find the subcommands in `{name} --help`")
    subcommands = [read_command(program, [*words, child]) for child in children if child != "help"]
    return Command(name, result.stdout, subcommands)


def wrap(line: str) -> Iterator[str]:
    """Wraps a line of help text, and aligns its continuation lines with the description."""
    label = re.match(r" *(?:\S.*?  +)?", line)
    indent = " " * min(label.end() if label else 0, COLUMNS // 2)
    while len(line) > COLUMNS and (end := line.rfind(" ", len(indent) + 1, COLUMNS + 1)) > 0:
        yield line[:end].rstrip()
        line = indent + line[end:].lstrip()
    yield line


def help_block(command: Command) -> str:
    text, heading, examples = command.help.partition("\nExamples:\n")
    lines = [part for line in text.splitlines() for part in wrap(line.rstrip())]
    # Examples are not wrapped, so that they can be copied into a shell.
    lines += [line.rstrip() for line in (heading + examples).splitlines()]
    return "```text\n" + "\n".join(lines).strip() + "\n```"


def index(commands: list[Command]) -> str:
    return table(["Command", "Purpose"], ([link(f"`{each.name}`", each.name), each.summary] for each in commands))


def generate(bin_dir: Path) -> str:
    programs = [read_command(bin_dir / name, []) for name in PROGRAMS]
    blocks = [
        paragraph(
            """This page lists the commands and options of the BIZRA programs, as `--help` prints them. An option that
            is marked `[env: NAME=]` can also be set with that environment variable. The command line takes
            precedence."""
        ),
        index(programs),
    ]
    for program in programs:
        commands = list(program.descendants())
        blocks += [f"## {program.name}", index(commands), help_block(program)]
        for command in commands:
            blocks += [f"### {command.name}", help_block(command)]
    return document("Command-line reference", "the help text of the programs", blocks)
