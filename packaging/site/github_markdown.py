"""A MkDocs hook that makes lists in GitHub's Markdown look the same on the site.

Python-Markdown, which MkDocs uses, needs a blank line before a list and around a block in a list
item, and four spaces for each level of nesting. GitHub needs neither, and the pages are written
for GitHub.
"""

from typing import TYPE_CHECKING, Final

from markdown_it import MarkdownIt
from markdown_it.tree import SyntaxTreeNode

if TYPE_CHECKING:
    from collections.abc import Iterator

INDENT: Final = 4
GITHUB: Final = MarkdownIt("commonmark").enable("table")


def on_page_markdown(markdown: str, **_: object) -> str:
    """Return the page with the blank lines and indentation that Python-Markdown needs."""
    lines = markdown.split("\n")
    document = SyntaxTreeNode(GITHUB.parse(markdown))
    items = [node for node in document.walk() if node.type == "list_item"]
    for item in reversed(items):  # inner items first, while the outer ones are as they were parsed
        _indent(item, lines)
    for number in sorted(set(_lines_to_set_off(document)), reverse=True):
        if number > 0 and lines[number - 1].strip():
            lines.insert(number, "")
    return "\n".join(lines)


def _indent(item: SyntaxTreeNode, lines: list[str]) -> None:
    """Indent the lines after an item's first by four spaces, instead of by its marker's width."""
    first, end = _span(item)
    marker_width = len(item.info + item.markup) + 1
    for number in range(first + 1, end):
        if lines[number].strip():
            lines[number] = " " * (INDENT - marker_width) + lines[number]


def _lines_to_set_off(document: SyntaxTreeNode) -> Iterator[int]:
    """Yield the numbers of the lines that need a blank line before them."""
    yield from (_span(block)[0] for block in document.children)
    for item in document.walk():
        if item.type != "list_item":
            continue
        later_blocks = item.children[1:]
        if any(not block.type.endswith("_list") for block in later_blocks):
            yield from (_span(block)[0] for block in later_blocks)
            if item.next_sibling is not None:
                yield _span(item.next_sibling)[0]


def _span(block: SyntaxTreeNode) -> tuple[int, int]:
    """Return the number of a block's first line, and of the line after its last."""
    assert block.map is not None
    return block.map
