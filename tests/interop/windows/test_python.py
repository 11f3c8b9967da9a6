"""The Python of the other tests is the one that users of Windows have."""

import pytest

pytestmark = pytest.mark.full


def test_it_has_a_legacy_code_page_and_imports_the_installed_wheel(windows, tmp_path):
    code = (
        "import kbroker, locale, sys; print(sys.platform, locale.getencoding(), *kbroker.__path__)"
    )
    assert windows.run("-c", code, cwd=tmp_path).split() == [
        "win32",
        "cp1252",
        r"C:\Python\Lib\site-packages\kbroker",
    ]
