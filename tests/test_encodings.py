"""No file that the product reads or writes depends on the code page, or on Windows' line ends."""

import ast
from pathlib import Path

import pytest

ROOT = Path(__file__).parent.parent
SOURCES = ("kbroker", "wire", "storage", "controller", "compat")
# The position of `mode` and of `encoding` among the arguments.
OPENERS = {"open": (1, 3), "os.fdopen": (1, 3), "io.open": (1, 3), "Path.open": (0, 2)}


def fault_of(call):
    """Return what a call lacks, or None."""
    name = ast.unparse(call.func)
    given = {keyword.arg: keyword.value for keyword in call.keywords}
    method = getattr(call.func, "attr", None)
    if method == "open" and name not in OPENERS and _is_mode(call.args[:1], given):
        name = "Path.open"
    if name in OPENERS:
        mode_at, encoding_at = OPENERS[name]
        mode = given.get("mode") or [*call.args[mode_at:], ast.Constant("r")][0]
        letters = mode.value if isinstance(mode, ast.Constant) else "w"
    elif method in ("read_text", "write_text"):
        letters, encoding_at = ("r", 0) if method == "read_text" else ("w", 1)
    else:
        return None
    if "b" in letters:
        return None
    if "encoding" not in given and len(call.args) <= encoding_at:
        return "encoding="
    return "newline=" if set(letters) & set("wax+") and "newline" not in given else None


def _is_mode(arguments, given):
    """Tell `Path.open` from other methods of that name."""
    if not arguments:
        return set(given) <= {"mode", "encoding", "errors", "newline"}
    mode = getattr(arguments[0], "value", None)
    return isinstance(mode, str) and set(mode) <= set("rwaxbt+")


def faults_in(source):
    calls = (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Call))
    return [(call.lineno, fault) for call in calls if (fault := fault_of(call))]


@pytest.mark.parametrize(
    ("source", "lacks"),
    [
        ("open(path)", "encoding="),
        ("open(path, 'w', encoding='utf-8')", "newline="),
        ("open(path, mode='rb')", None),
        ("path.open()", "encoding="),
        ("path.open('a', encoding='ascii')", "newline="),
        ("path.read_text()", "encoding="),
        ("path.read_text('utf-8')", None),
        ("path.write_text(text, 'utf-8')", "newline="),
        ("path.write_text(text, 'utf-8', newline='')", None),
        ("disk.open(path, create=True)", None),
    ],
)
def test_the_rule_finds_what_a_call_lacks(source, lacks):
    assert faults_in(source) == ([(1, lacks)] if lacks else [])


@pytest.mark.slow
def test_every_text_file_has_an_encoding_and_is_written_with_its_own_line_ends():
    paths = {path.resolve() for folder in SOURCES for path in (ROOT / folder).rglob("*.py")}
    sources = {path: path.read_text("utf-8") for path in sorted(paths)}
    faults = [
        f"{path.relative_to(ROOT.resolve())}:{line}: add {fault}"
        for path, source in sources.items()
        if "open(" in source or "_text(" in source
        for line, fault in faults_in(source)
    ]
    assert len(sources) > 1000
    assert not faults, "\n".join(faults)
