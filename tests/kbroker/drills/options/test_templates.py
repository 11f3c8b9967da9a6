import stat
from dataclasses import replace

import pytest

from kbroker.drills.options.templates import read_template, write_template

TEXT = "# café\r\nport={port}\rlast\n"


def written(folder, content=b"{port}", mode=0o644):
    (source := folder / "a.in").write_bytes(content)
    source.chmod(mode)
    template = read_template(str(source))
    for port in ("80", "81"):
        filled = replace(template, text=template.text.replace("{port}", port))
        write_template(str(folder / "a"), filled)
    return folder / "a"


@pytest.mark.parametrize(
    ("mark", "encoding"),
    [
        *((mark, each) for mark in ("", "\ufeff") for each in ("utf-8", "utf-16-le", "utf-16-be")),
        ("\ufeff", "utf-32-le"),
        ("", "cp1252"),
    ],
)
def test_a_template_keeps_its_encoding_and_its_line_ends(tmp_path, mark, encoding):
    file = written(tmp_path, (mark + TEXT).encode(encoding))
    assert file.read_bytes() == (mark + TEXT.replace("{port}", "81")).encode(encoding)


@pytest.mark.parametrize("mode", [0o600, 0o400, 0o644, 0o755])
def test_a_template_keeps_its_mode(tmp_path, mode):
    assert stat.S_IMODE(written(tmp_path, mode=mode).stat().st_mode) == mode


@pytest.mark.parametrize(("before", "mode"), [(0o644, 0o600), (0o600, 0o644)])
def test_an_overwritten_file_gets_the_stricter_of_its_own_mode_and_the_templates(
    tmp_path, before, mode
):
    (tmp_path / "a").write_text("81")
    (tmp_path / "a").chmod(before)
    assert stat.S_IMODE(written(tmp_path, mode=mode).stat().st_mode) == 0o600
