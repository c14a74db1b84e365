"""Generates the command-line reference from the `--help` output of each program and subcommand."""

import re
import subprocess
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from page import COLUMNS, GenerationError, document, link, paragraph, sentence, table

PROGRAMS = ("bizra-node", "bizra-operator", "bizra-projection", "kubectl-bizra")
HELP_TIMEOUT_SECONDS = 30
SHARED_COMMANDS_MIN = 3
# A description of this length is shared even between two commands.
LONG_OPTION_WORDS = 18
LINKS_REPEATED_MAX = 3
LABEL_FLAGS_MAX = 4
USAGE = "\nUsage: "
EXAMPLES = "\nExamples:\n"
# A program may have several lists, with headings such as "Payment commands". Help omits internal commands.
SUBCOMMANDS = re.compile(r"^(?:\w+ c|C)ommands:\n((?:  .*\n)+)\n?", re.MULTILINE)
# An option's first line, and the more deeply indented lines of its description.
OPTION = re.compile(r"^  (?:-\w, |    )(--[\w-]+).*\n(?:\n| {7}.*\n)*", re.MULTILINE)


@dataclass(frozen=True)
class Option:
    """Options are equal only if their descriptions and defaults are, because a flag's meaning can vary by command."""

    flag: str
    words: tuple[str, ...]
    text: str = field(compare=False)

    @staticmethod
    def parse(match: re.Match[str]) -> Option:
        return Option(match[1], tuple(match[0].split()), match[0].rstrip())


@dataclass(frozen=True)
class OptionGroup:
    """Options that always occur together in a program."""

    label: str
    heading: str
    options: list[Option]
    is_global: bool


@dataclass(frozen=True)
class Command:
    name: str
    help: str
    subcommands: list[Command]

    @property
    def description(self) -> str:
        return sentence(self.help.partition(USAGE)[0].strip())

    @property
    def syntax(self) -> str:
        """The help after the description and the command's name."""
        return self.help.partition(USAGE)[2].removeprefix(self.name)

    @property
    def options(self) -> list[Option]:
        return [Option.parse(match) for match in OPTION.finditer(self.help.partition(EXAMPLES)[0])]

    def descendants(self) -> Iterator[Command]:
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
    listing = "".join(SUBCOMMANDS.findall(result.stdout))
    children = re.findall(r"^  (\S+)", listing, re.MULTILINE)
    if "<COMMAND>" in result.stdout and not children:
        raise GenerationError(f"cannot find the subcommands in `{name} --help`")
    subcommands = [read_command(program, [*words, child]) for child in children if child != "help"]
    return Command(name, re.sub(r" +\n", "\n", result.stdout), subcommands)


def wrap(line: str) -> Iterator[str]:
    """Wraps a line of help text, and aligns its continuation lines with the description."""
    label = re.match(r" *(?:\S.*?  +)?", line)
    indent = " " * min(label.end() if label else 0, COLUMNS // 2)
    while len(line) > COLUMNS and (end := line.rfind(" ", len(indent) + 1, COLUMNS + 1)) > 0:
        yield line[:end].rstrip()
        line = indent + line[end:].lstrip()
    yield line


def code_block(text: str) -> str:
    text, heading, examples = text.partition(EXAMPLES)
    lines = [part for line in text.splitlines() for part in wrap(line.rstrip())]
    # Examples are not wrapped, so that they can be copied into a shell.
    lines += [line.rstrip() for line in (heading + examples).splitlines()]
    return "```text\n" + "\n".join(lines).strip("\n") + "\n```"


def shared_options(program: Command) -> list[OptionGroup]:
    users: dict[Option, list[str]] = defaultdict(list)
    all_commands = [program, *program.descendants()]
    for command in all_commands:
        for option in command.options:
            users[option].append(command.name)
    by_users: dict[tuple[str, ...], list[Option]] = defaultdict(list)
    for option, names in users.items():
        minimum = 2 if len(option.words) >= LONG_OPTION_WORDS else SHARED_COMMANDS_MIN
        if len(names) >= minimum and option.flag != "--help":
            by_users[tuple(names)].append(option)
    groups: list[OptionGroup] = []
    for commands, options in by_users.items():
        flags = [f"`{option.flag}`" for option in options]
        label = ", ".join(flags) if len(flags) <= LABEL_FLAGS_MAX else f"{flags[0]} and {len(flags) - 1} more"
        is_global = len(commands) == len(all_commands)
        # The first command that has the options makes the anchor unique.
        heading = f"Global options of {program.name}" if is_global else f"{label} as in {commands[0]}"
        groups.append(OptionGroup(label, heading, options, is_global))
    return groups


def linked_groups(command: Command, groups: list[OptionGroup]) -> list[OptionGroup]:
    options = command.options
    return [group for group in groups if group.options[0] in options and not group.is_global]


def shared_links(command: Command, earlier: list[Command], groups: list[OptionGroup]) -> str:
    """Links to a command's shared options, or to the first command with the same long list."""
    used = linked_groups(command, groups)
    if len(used) > LINKS_REPEATED_MAX:
        for other in earlier:
            if linked_groups(other, groups) == used:
                return f"as for {short_link(other)}"
    return ",\n".join(link(group.label, group.heading) for group in used)


def short_link(command: Command) -> str:
    return link(f"`{command.name.partition(' ')[2]}`", command.name)


def help_blocks(command: Command, earlier: list[Command], groups: list[OptionGroup]) -> Iterator[str]:
    """Yields a command's help, with links in place of its subcommands and of what it shares with other commands."""
    if twin := next((other for other in earlier if other.syntax == command.syntax), None):
        yield paragraph(command.description)
        yield f"Same arguments and options as {short_link(twin)}."
        return
    shared = {option for group in groups for option in group.options}
    text, heading, examples = SUBCOMMANDS.sub("", command.help).partition(EXAMPLES)
    text = OPTION.sub(lambda match: "" if match[1] == "--help" or Option.parse(match) in shared else match[0], text)
    text = re.sub(r"^(?:Arguments|[\w ]*[Oo]ptions):\n", "", text, flags=re.MULTILINE)
    yield code_block(f"{text.rstrip()}\n{heading}{examples}")
    if links := shared_links(command, earlier, groups):
        yield f"Shared options: {links}."
    if links := ",\n".join(link(f"`{each.name.split()[-1]}`", each.name) for each in command.subcommands):
        yield f"Subcommands: {links}."


def group_blocks(level: str, groups: list[OptionGroup]) -> Iterator[str]:
    for group in groups:
        yield f"{level} {group.heading}"
        yield code_block("\n\n".join(option.text for option in group.options))


def index(commands: list[Command]) -> str:
    return table(["Command", "Purpose"], ([link(f"`{each.name}`", each.name), each.description] for each in commands))


def generate(bin_dir: Path) -> str:
    programs = [read_command(bin_dir / name, []) for name in PROGRAMS]
    blocks = [
        paragraph(
            """This page lists the commands and options of the BIZRA programs, as `--help` prints them. An option that
            is marked `[env: NAME=]` can also be set with that environment variable. The command line takes
            precedence. Every command accepts `-h` and `--help`, and the global options of its program. Other options
            that several commands share are described once, at the end of the program's section."""
        ),
        paragraph(
            """`bizra` is a second name of `bizra-node`, so `bizra tx send` is described under `bizra-node tx send`.
            Its help lists only the client commands. Wherever a command takes an account, it accepts an address in
            either form, or a key file whose name ends in `.key`."""
        ),
        paragraph(
            """A file that a command reads may have at most 8 MiB. A payout file may have 128 MiB. Files that grow with
            the ledger may have 4 GiB: a genesis, a member file, epoch links, a payout's result and the tokens of
            `load`."""
        ),
        index(programs),
    ]
    for program in programs:
        groups = shared_options(program)
        blocks += [f"## {program.name}", *help_blocks(program, [], groups)]
        blocks += group_blocks("###", [group for group in groups if group.is_global])
        commands = list(program.descendants())
        for position, command in enumerate(commands):
            blocks += [f"### {command.name}", *help_blocks(command, commands[:position], groups)]
        if linked := [group for group in groups if not group.is_global]:
            blocks += [f"### Shared options of {program.name}", *group_blocks("####", linked)]
    return document("Command-line reference", "the help text of the programs", blocks)
