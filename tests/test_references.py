"""The paths, modules and tests that the docs and the tests name exist."""

import re
from functools import cache

from tests.manual import LINKED, ROOT, TOP, files

PATH = re.compile(r"[\w.-]+(/[\w.-]+)*/?")
# What a reader or a build makes. ci.md has a clone of this repository in kbroker/.
ELSEWHERE = {"certs/", "test_orders.py"}
CLONE = ("kbroker/packaging/", "kbroker/dist")  # a clone beside the user's project


@cache
def tails():
    """Return each path with any of its first folders left out, as the docs abbreviate paths."""
    split = [name.split("/") for name in files()]
    return {
        "/".join(parts[start:end])
        for parts in split
        for end in range(1, len(parts) + 1)
        for start in range(end)
    }


@cache
def code_in_pages():
    """Return (page, code) for each code span, and for each line of a fenced block."""
    found = []
    for page in (name for name in files() if name.endswith(".md") and name != "CHANGELOG.md"):
        for block, span in re.findall(
            r"```(.*?)```|`([^`]+)`", (ROOT / page).read_text("utf-8"), re.S
        ):
            found += [(page, line) for line in block.splitlines()[1:] or [" ".join(span.split())]]
    return found


def path_of(module):
    top, *rest = module.split(".")
    is_linked = top == "kbroker" and rest and rest[0] in LINKED
    return ROOT.joinpath(*rest) if is_linked else ROOT.joinpath(top, *rest)


def is_module(name):
    path = path_of(name)
    return path.with_suffix(".py").exists() or (path / "__init__.py").exists()


def test_every_path_in_the_docs_exists():
    named = {
        (page, word)
        for page, code in code_in_pages()
        for word in code.split()
        if PATH.fullmatch(word)
        and not word.startswith(CLONE)
        and (word.endswith((".py", "/")) or ("/" in word and word.split("/")[0] in TOP))
    }
    assert ("docs/internals/architecture.md", "storage/log/unified_log.py") in named
    assert {
        (page, word)
        for page, word in named
        if word.rstrip("/") not in tails() and not (ROOT / word).exists() and word not in ELSEWHERE
    } == set()


def test_every_module_that_the_docs_run_is_a_program():
    run = re.compile(r"python3? -m ((?:kbroker|compat|tests)[\w.]*)")
    modules = {name for _, code in code_in_pages() for name in run.findall(code)}
    assert "tests.sim.storm" in modules
    for name in modules:
        path = path_of(name)
        program = path / "__main__.py" if path.is_dir() else path.with_suffix(".py")
        assert program.exists(), name
        assert path.is_dir() or "__main__" in program.read_text("utf-8"), name


def test_every_pytest_command_in_the_docs_selects_tests():
    commands = {
        found[1]
        for _, code in code_in_pages()
        if (found := re.search(r"pytest ((?:tests|compat)\b[^#]*)", code))
    }
    assert "tests/upgrades" in commands
    for command in commands:
        wanted = [f"def test\\w*{word}" for word in re.findall(r"-k (\w+)", command)]
        wanted += [r"mark\.full"] * ("-m full" in command)
        for path in (ROOT / word for word in command.split() if word.startswith(TOP)):
            tests = list(path.rglob("test_*.py")) if path.is_dir() else [path]
            assert tests, command
            assert tests[0].exists(), command
            for pattern in wanted:
                assert any(re.search(pattern, each.read_text("utf-8")) for each in tests), command


def test_a_test_of_what_is_imported_names_modules_that_exist():
    # Otherwise "this module is not imported" would hold for ever after the module is moved.
    sources = (
        (name, (ROOT / name).read_text("utf-8"))
        for name in files()
        if name.startswith("tests/") and name.endswith(".py")
    )
    named = {
        (name, module)
        for name, text in sources
        for block in text.split("\n\n\n")  # a function, or a group of constants
        if re.search(r"sys\.modules", block)
        for module in re.findall(r"""["'](kbroker(?:\.\w+)+)\.?["']""", block)
    }
    assert len(named) > 10
    assert {(name, module) for name, module in named if not is_module(module)} == set()
