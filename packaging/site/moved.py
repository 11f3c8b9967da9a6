"""A MkDocs hook that sends a reader from an old address to the new one, as moved.toml lists them.

The site is static and a server never sees an anchor, so a script on the old page does it. A page
that has moved entirely stays in docs/ as one sentence with a link, which also serves GitHub.
"""

from __future__ import annotations

import json
import tomllib
from pathlib import Path
from typing import TYPE_CHECKING, Final

from mkdocs.utils import get_relative_url

if TYPE_CHECKING:
    from mkdocs.structure.files import Files
    from mkdocs.structure.pages import Page

MOVED: Final[dict[str, dict[str, str]]] = tomllib.loads(
    Path(__file__).with_suffix(".toml").read_text("utf-8")
)
SCRIPT: Final = """<script>{
  const moved = new Map(Object.entries(%s));
  const follow = () => {
    const address = moved.get(location.hash.slice(1)) ?? moved.get("");
    if (address) location.replace(address);
  };
  addEventListener("hashchange", follow);
  follow();
}</script>"""


def on_page_content(html: str, page: Page, files: Files, **_: object) -> str:
    """Return the page with a script that follows its old anchors, if it has any."""
    moved = MOVED.get(page.file.src_uri)
    if moved is None:
        return html
    if "" in moved:
        page.meta["search"] = {"exclude": True}
    urls = {anchor: _url(address, page, files) for anchor, address in moved.items()}
    return html + SCRIPT % json.dumps(urls)


def _url(address: str, page: Page, files: Files) -> str:
    """Return an address of moved.toml as a URL relative to the page."""
    name, mark, anchor = address.partition("#")
    target = files.get_file_from_path(name)
    if target is None:
        raise ValueError(f"moved.toml leads from {page.file.src_uri} to {name}, which is no page")
    return get_relative_url(target.url, page.url) + mark + anchor
