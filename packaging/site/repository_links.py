"""A MkDocs hook that brings the files that pages link to onto the site.

Links are relative paths in the repository, so that they work there. On the site, a Markdown file
outside docs/ becomes a page under repository/, and a source file or folder becomes a page under
source/ that shows it. A link to something that does not exist is left for MkDocs to report.
"""

import posixpath
import re
from pathlib import Path
from typing import TYPE_CHECKING, Final

from mkdocs.structure.files import File

if TYPE_CHECKING:
    from collections.abc import Iterator

    from mkdocs.config.defaults import MkDocsConfig
    from mkdocs.structure.files import Files
    from mkdocs.structure.pages import Page

ROOT: Final = Path(__file__).resolve().parents[2]
DOCS: Final = ROOT / "docs"
OUTSIDE: Final = "repository/"
SOURCE: Final = "source/"
IMAGES: Final = (".png", ".svg")
# Tools leave these in the folders of examples.
BUILD_FOLDERS: Final = {"__pycache__", "node_modules", "target", "build"}
# The path of a link, without its anchor. A URL has a colon, and does not match.
LINK: Final = re.compile(r"(?<=\]\()[^\s:#()]+(?=[#)])")


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Add a page for each file or folder that is linked to, also from the added pages."""
    unread = [DOCS / each.src_uri for each in files.documentation_pages()]
    while unread:
        page = unread.pop()
        for link in LINK.findall(page.read_text("utf-8")):
            target = _target(page, link)
            if target is None or files.get_file_from_path(_uri(target)) is not None:
                continue
            if target.suffix in (".md", *IMAGES):
                files.append(File.generated(config, _uri(target), abs_src_path=str(target)))
            else:
                files.append(File.generated(config, _uri(target), content=_listing(target)))
            if target.suffix == ".md":
                unread.append(target)
    return files


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    """Return the page with its links leading to the site's pages."""
    if page.file.abs_src_path is None:  # a listing
        return markdown
    path, folder = Path(page.file.abs_src_path), posixpath.dirname(page.file.src_uri)

    def on_site(link: re.Match[str]) -> str:
        target = _target(path, link[0])
        return link[0] if target is None else posixpath.relpath(_uri(target), folder or ".")

    return LINK.sub(on_site, markdown)


def _target(page: Path, link: str) -> Path | None:
    """Return the file or folder of the repository that a link leads to, or None."""
    target = (page.parent / link).resolve()
    return target if target.is_relative_to(ROOT) and target.exists() else None


def _uri(path: Path) -> str:
    """Return the name under which MkDocs knows a file or folder."""
    name = path.relative_to(ROOT).as_posix()
    if path.suffix not in (".md", *IMAGES):
        return f"{SOURCE}{name}.md"
    return path.relative_to(DOCS).as_posix() if path.is_relative_to(DOCS) else OUTSIDE + name


def _listing(path: Path) -> str:
    """Return a page that shows a file, or all files of a folder."""
    parts = ["---\nsearch:\n  exclude: true\n---", f"# `{path.relative_to(ROOT).as_posix()}`"]
    for file in _files(path):
        if file != path:
            parts.append(f"## `{file.relative_to(path).as_posix()}`")
        parts.append(f"`````{file.suffix.lstrip('.')}\n{file.read_text('utf-8').rstrip()}\n`````")
    return "\n\n".join(parts)


def _files(path: Path) -> Iterator[Path]:
    if path.is_file():
        yield path
        return
    for entry in sorted(path.iterdir()):
        if entry.name not in BUILD_FOLDERS and not entry.name.startswith("."):
            yield from _files(entry)
