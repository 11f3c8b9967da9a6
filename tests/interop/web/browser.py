"""Drives the Chromium on PATH."""

import shutil
from contextlib import closing, contextmanager

from playwright.sync_api import expect, sync_playwright

from tests.kbroker.services.web.serving import SMALL

TIMEOUT_MS = 60_000
# Chromium would otherwise look up its maker's hosts at every start.
FLAGS = [
    "--disable-gpu",
    "--disable-quic",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]
# Of a broker on which every page of the console has something to show.
DATA_OPTIONS = [
    *("--listen=127.0.0.1:0", "--console", "--control=0", "--registry=0", "--topic=people", SMALL),
    "--set=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "--set=super.users=User:ANONYMOUS",
]


@contextmanager
def chromium():
    path = shutil.which("chromium")
    assert path is not None, "chromium is not on PATH"
    expect.set_options(timeout=TIMEOUT_MS)
    with (
        sync_playwright() as playwright,
        closing(playwright.chromium.launch(executable_path=path, args=FLAGS)) as browser,
    ):
        yield browser


def click(page, name, role="button"):
    page.get_by_role(role, name=name, exact=True).click()


def submit(page, opener, verb, **fields):
    """Open a dialog, fill in its fields by name, and submit it."""
    click(page, opener)
    for name, value in fields.items():
        page.locator(f"dialog[open] [name={name}]").fill(value)
    click(page, verb)


def shows(page, text, where="main"):
    expect(page.locator(where)).to_contain_text(text)


def off_screen(page):
    """Return the texts of the cells and boxes that end to the right of the window."""
    return page.locator("td, th, dd, pre, svg text").evaluate_all(
        "all => all.filter(each => each.getBoundingClientRect().right > innerWidth)"
        ".map(each => each.textContent)"
    )
