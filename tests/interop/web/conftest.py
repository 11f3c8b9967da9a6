import pytest

from .browser import TIMEOUT_MS, chromium, shows


@pytest.fixture(scope="module")
def browser():
    with chromium() as launched:
        yield launched


@pytest.fixture
def page(browser):
    """Provide a tab whose scripts must not fail or break the content security policy."""
    with browser.new_context(viewport={"width": 1280, "height": 720}) as context:
        context.set_default_timeout(TIMEOUT_MS)
        tab = context.new_page()
        problems = []
        tab.on("pageerror", lambda error: problems.append(str(error)))
        tab.on("console", lambda m: problems.append(m.text) if "Policy" in m.text else None)
        yield tab
        assert problems == []


@pytest.fixture
def visit(page, served):
    """Log in to the console of the module's `served`, and provide a function that opens a page."""
    url = served["KBROKER_CONSOLE_URL"]
    page.goto(url)
    shows(page, "Quorum")
    assert "token" not in page.url
    return lambda route: page.goto(f"{url.partition('#')[0]}#/{route}")
