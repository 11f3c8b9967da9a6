import logging

import pytest


@pytest.fixture(autouse=True)
def _no_secret_is_logged(caplog):
    """Check every test for CVE-2026-33558. All passwords here contain "sesame"."""
    caplog.set_level(logging.DEBUG, "kbroker")
    yield
    logged = "\n".join(map(caplog.handler.format, caplog.get_records("call")))
    for secret in ("sesame", "PRIVATE KEY", "eyJ"):
        assert secret not in logged
