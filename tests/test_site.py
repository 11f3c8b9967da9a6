"""The docs site builds without a warning, and shows the pages as GitHub does."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

pytest.importorskip("material", reason="needs the extra docs")

ROOT = Path(__file__).resolve().parent.parent
BLOCK = re.compile(r"<(/?(?:h[1-6]|ul|ol|li|table|tr|td|pre|blockquote))\b")


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    config = ROOT / "packaging" / "site" / "mkdocs.yml"
    command = [sys.executable, "-m", "mkdocs", "build", "--strict", "-f", config, "-d", folder]
    done = subprocess.run(command, capture_output=True, text=True, timeout=240)
    assert done.returncode == 0, done.stderr
    return folder


def article(page):
    return page.read_text("utf-8").split("<article")[1].split("</article>")[0]


def markdown_of(page):
    source = page.with_name("README.md") if page.stem == "index" else page.with_suffix(".md")
    if source.parts[0] == "repository":
        return ROOT.joinpath(*source.parts[1:]).read_text("utf-8")
    return (ROOT / "docs" / source).read_text("utf-8")


@pytest.mark.slow
def test_each_page_has_the_headings_lists_tables_and_code_that_github_shows(site):
    from markdown_it import MarkdownIt

    github = MarkdownIt("commonmark").enable("table")
    pages = [page.relative_to(site) for page in site.rglob("*.html")]
    pages = [page for page in pages if page.parts[0] not in ("source", "404.html")]
    assert Path("cli.html") in pages
    different = [
        str(page)
        for page in pages
        if BLOCK.findall(article(site / page)) != BLOCK.findall(github.render(markdown_of(page)))
    ]
    assert different == []


def test_links_to_source_files_and_folders_lead_to_pages_that_show_them(site):
    assert 'href="source/packaging/image/examples/single.yaml.html"' in article(site / "image.html")
    assert "healthcheck" in article(site / "source/packaging/image/examples/single.yaml.html")
    assert "OrdersTest" in article(site / "source/docs/examples/junit.html")


def test_no_page_loads_anything_from_another_host(site):
    # Material fetches Mermaid when it meets this class.
    loads = re.compile(r'\bsrc="(?:\w+:)?//|<link [^>]*href="(?:\w+:)?//|class="mermaid"')
    assert [
        page.name for page in site.rglob("*.html") if loads.search(page.read_text("utf-8"))
    ] == []


def leads_somewhere(site, name, anchor):
    """Return whether an address is a page or a heading of the site."""
    page = site / name
    return page.exists() and (not anchor or f' id="{anchor}"' in article(page))


def test_every_page_that_a_message_or_a_comment_names_is_on_the_site(site):
    named = {
        (f"{name}.html", anchor)
        for folder in ("kbroker", "compat", "controller", "storage", "packaging")
        for path in (ROOT / folder).rglob("*")
        if path.suffix in (".py", ".js", ".java", ".go") and "node_modules" not in path.parts
        for name, anchor in re.findall(r"\bdocs/([\w/-]+)\.md#?([\w-]*)", path.read_text("utf-8"))
    }
    assert ("cli.html", "") in named
    assert [each for each in named if not leads_somewhere(site, *each)] == []
