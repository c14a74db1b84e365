"""MkDocs hooks that let the same Markdown work on a Git host and on the site.

The navigation is generated from docs/README.md, so the manual has one index.

Pages link to files outside docs/, such as samples and CONTRIBUTING.md. Each of these becomes a page under repository/:
Markdown is rendered, other text is shown as source code, and a directory is shown as a list of its files.
"""

import os
import posixpath
import re
import subprocess
from functools import cache
from pathlib import Path
from urllib.parse import unquote, urlsplit

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page
from mkdocs.utils import get_relative_url

ROOT = Path(__file__).resolve().parents[2]
# A larger directory is listed without links, so that one link cannot pull a whole crate into the site.
LINKED_FILES_MAX = 40
IMAGE_SUFFIXES = (".png", ".svg", ".jpg", ".gif")
# Code blocks and code spans are matched too, so that text inside them is never taken for a link.
CODE_OR_LINK = re.compile(
    r"^[ ]*(?P<fence>`{3,}).*?^[ ]*(?P=fence)$|`[^`]+`|(?P<prefix>\]\(|^\[[^\]\n]+\]: )(?P<target>[^)\s]+)",
    re.MULTILINE | re.DOTALL,
)


def site_path(path: str) -> str:
    """Returns the location in the site of a file or directory of the repository."""
    if (ROOT / path).is_dir():
        readme = posixpath.normpath(f"{path}/README.md")
        return site_path(readme if (ROOT / readme).exists() else posixpath.normpath(f"{path}/index.md"))
    if path.startswith("docs/"):
        return path.removeprefix("docs/")
    # MkDocs skips names that start with a dot.
    visible = re.sub(r"(^|/)\.", r"\1dot-", path)
    return f"repository/{visible}" if path.endswith((".md", *IMAGE_SUFFIXES)) else f"repository/{visible}.md"


def resolve(page: str, target: str) -> str | None:
    """Returns the repository path that a relative link in `page` refers to, or None for any other link."""
    url = urlsplit(target)
    if url.scheme or url.netloc or not url.path:
        return None
    path = posixpath.normpath(posixpath.join(posixpath.dirname(page), unquote(url.path)))
    return path if not path.startswith(("..", "/")) and (ROOT / path).exists() else None


def rewrite_links(markdown: str, page: str, linked: list[str]) -> str:
    """Points the links of `page` at their location in the site, and appends their targets to `linked`."""

    def rewrite(match: re.Match[str]) -> str:
        path = match["target"] and resolve(page, match["target"])
        if not path:
            # MkDocs reports the link if it is broken.
            return match[0]
        linked.append(path)
        target = posixpath.relpath(site_path(path), posixpath.dirname(site_path(page)) or ".")
        # Source pages have no line anchors.
        anchor = urlsplit(match["target"]).fragment if path.endswith(".md") else ""
        return match["prefix"] + target + (f"#{anchor}" if anchor else "")

    return CODE_OR_LINK.sub(rewrite, markdown)


@cache
def tracked_files() -> list[str]:
    return subprocess.check_output(["git", "ls-files", "-z"], cwd=ROOT, text=True).split("\0")


def directory_page(path: str) -> str:
    names = [file.removeprefix(f"{path}/") for file in tracked_files() if file.startswith(f"{path}/")]
    items = (f"- [`{name}`]({name})" if len(names) <= LINKED_FILES_MAX else f"- `{name}`" for name in names)
    return f"# `{path}/`\n\n" + "\n".join(items) + "\n"


def source_page(path: str) -> str:
    text = (ROOT / path).read_text(encoding="utf-8", errors="replace")
    fence = "`" * max([3, *(len(run) + 1 for run in re.findall("`+", text))])
    return f"# `{path}`\n\n{fence}{Path(path).suffix[1:] or 'text'}\n{text.rstrip()}\n{fence}\n"


def on_config(config: MkDocsConfig) -> None:
    """Builds the navigation: a section for each heading of the index, and a page for each list item."""
    config.nav = [{"Overview": "README.md"}]
    for line in (ROOT / "docs/README.md").read_text(encoding="utf-8").splitlines():
        if line.startswith("## "):
            section: list[dict[str, str]] = []
            config.nav.append({line.removeprefix("## "): section})
        elif item := re.match(r"- \[(.+?)\]\((.+?)\)", line):
            section.append({item[1]: site_path(posixpath.normpath(f"docs/{item[2]}"))})


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Rewrites the links of every page, and adds the files that they refer to."""
    linked: list[str] = []
    content: str | bytes
    for file in files.documentation_pages():
        file.content_string = rewrite_links(file.content_string, f"docs/{file.src_uri}", linked)

    unsearchable = "---\nsearch:\n  exclude: true\n---\n"
    while linked:
        path = linked.pop()
        if (ROOT / path / "README.md").exists():
            path = posixpath.normpath(f"{path}/README.md")
        if files.get_file_from_path(site_path(path)):
            continue
        if (ROOT / path).is_dir():
            content = unsearchable + rewrite_links(directory_page(path), f"{path}/index.md", linked)
        elif path.endswith(".md"):
            content = rewrite_links((ROOT / path).read_text(encoding="utf-8"), path, linked)
        elif path.endswith(IMAGE_SUFFIXES):
            content = (ROOT / path).read_bytes()
        else:
            content = unsearchable + source_page(path)
        files.append(File.generated(config, site_path(path), content=content))

    # scripts/docs.sh downloads Mermaid into this directory.
    for asset in Path(os.environ["BIZRA_MERMAID"]).iterdir():
        files.append(File.generated(config, f"assets/mermaid/{asset.name}", abs_src_path=str(asset)))
    return files


def on_page_content(html: str, page: Page, **_: object) -> str:
    """Loads the site's copy of Mermaid on pages with a diagram. The theme would fetch it from another host."""
    if '<pre class="mermaid">' not in html:
        return html
    script = get_relative_url("assets/mermaid/mermaid.min.js", page.url)
    # Mermaid ignores the theme's colors, and its dark edges would be invisible on a dark page.
    style = "div.mermaid { background: white; border-radius: 0.1rem; padding: 0.5em; }"
    return f'{html}<style>{style}</style><script src="{script}"></script>'
