import stat
from dataclasses import replace

import pytest

from kbroker.common.inputs import UserError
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
        *(("\ufeff", each) for each in ("utf-8", "utf-16-le", "utf-16-be")),
        ("", "utf-8"),
        ("", "cp1252"),
    ],
)
def test_a_template_keeps_its_encoding_and_its_line_ends(tmp_path, mark, encoding):
    file = written(tmp_path, (mark + TEXT).encode(encoding))
    assert file.read_bytes() == (mark + TEXT.replace("{port}", "81")).encode(encoding)


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32"])
def test_a_template_whose_placeholders_would_not_be_found_is_refused(tmp_path, encoding):
    with pytest.raises(UserError, match=r"a\.in, line 1 has a null character\. Save the file as"):
        written(tmp_path, TEXT.encode(encoding))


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
