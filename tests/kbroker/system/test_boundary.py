"""Only `kbroker.system` asks which system it runs on, or uses what only some systems have."""

import ast
import importlib
import re
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
FOLDERS = ("kbroker", "compat", "controller", "storage", "wire")
# These do not run on Windows, and say so. Their modules must still import there.
EXCEPTIONS = (
    "kbroker/container/",  # the Linux image
    "compat/command/",  # `kbroker compat`
)
MODULES = re.compile(
    r"fcntl|resource|termios|tty|pty|pwd|grp|select|selectors|ctypes"
    r"|msvcrt|_winapi|winreg|psutil|pywintypes|win32\w+"
)
NAMES = re.compile(
    r"sys\.platform|platform\.(system|uname)|os\.(name|uname|fork\w*|register_at_fork|kill\w*|exec\w+"
    r"|posix_\w+|POSIX_\w+|wait\w*|W[A-Z]+|[gs]et(e?[ug]id|sid|pgid|pgrp|ppid|loadavg)|tc[gs]etpgrp"
    r"|p(read|write)v?|(read|write)v|sendfile|splice|fdatasync|f?statvfs|[fl]?chown|fchmod|mkfifo"
    r"|[gs]et_blocking|sysconf|sched_\w+|memfd_create|pipe2|nice|lockf"
    r"|O_(CLOEXEC|NOFOLLOW|NONBLOCK|DIRECTORY|D?SYNC|BINARY))"
    r"|signal\.(SIG(?!INT$|TERM$|_IGN$|_DFL$)\w+|pthread_\w+|alarm|setitimer|pause|sigwait\w*)"
    r"|(_?socket|trio\.socket)\.(AF_UNIX|SCM_\w+|SO_(REUSE\w+|PEERCRED)|MSG_(MORE|NOSIGNAL|DONTWAIT)"
    r"|(send|recv)_fds)|trio\.lowlevel\.FdStream|time\.(CLOCK_\w+|clock_gettime\w*|tzset)"
)
KEYWORDS = ("start_new_session", "process_group", "pass_fds", "preexec_fn", "creationflags")


def sources():
    # Without the links in kbroker/, which some versions of Python follow.
    found = (path.relative_to(ROOT) for each in FOLDERS for path in (ROOT / each).rglob("*.py"))
    return sorted(
        each.as_posix() for each in found if not (ROOT / Path(*each.parts[:2])).is_symlink()
    )


def uses_in(source):
    """Yield what the source text uses of one system."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Import():
                yield from (each.name for each in node.names if MODULES.fullmatch(each.name))
            case ast.ImportFrom(module=str(module), level=0):
                names = (f"{module}.{each.name}" for each in node.names)
                yield from (e for e in names if MODULES.fullmatch(module) or NAMES.fullmatch(e))
            case ast.Attribute(value=ast.Name() | ast.Attribute(value=ast.Name())):
                yield from filter(NAMES.fullmatch, [ast.unparse(node)])
            case ast.keyword(arg=name) if name in KEYWORDS:
                yield name
            case ast.Constant(value=str(text)) if text.startswith(("/proc/", "/dev/")):
                yield text


@pytest.mark.parametrize(
    "source",
    [
        *("import fcntl", "from select import epoll", "from os import fork", "os.kill(1, 0)"),
        *("sys.platform == 'x'", "signal.SIGKILL", "run(start_new_session=True)", "'/proc/1'"),
    ],
)
def test_each_kind_of_use_is_found(source):
    assert list(uses_in(source))


@pytest.mark.slow
def test_no_module_outside_the_package_uses_what_only_some_systems_have():
    skipped = ("kbroker/system/", "wire/messages/", "wire/records/")
    found = {
        path: uses
        for path in sources()
        if not path.startswith(skipped)
        if (uses := sorted(set(uses_in((ROOT / path).read_bytes()))))
    }
    assert {path: uses for path, uses in found.items() if not path.startswith(EXCEPTIONS)} == {}
    assert [each for each in EXCEPTIONS if not any(path.startswith(each) for path in found)] == []


@pytest.mark.slow
def test_only_one_module_tunes_the_interpreter():
    tuning = re.compile(rb"\b(import gc|from gc|setswitchinterval)\b")
    found = [path for path in sources() if tuning.search((ROOT / path).read_bytes())]
    assert found == ["kbroker/system/tuning.py"]


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "win32", reason="the other tests import them all here")
def test_every_module_imports_on_windows():
    # Not the implementations for other systems, programs that run when imported, or tests.
    left_out = re.compile(r".*/system/.*(posix|linux|syncfs)|.*/(__main__|conftest|test_\w+)\.py")
    failed = {}
    for path in sources():
        if not left_out.match(path):
            name = path.removeprefix("kbroker/").removesuffix(".py").removesuffix("__init__")
            try:
                importlib.import_module(f"kbroker/{name}".rstrip("/").replace("/", "."))
            except (ImportError, AttributeError) as error:
                failed[path] = repr(error)
    assert failed == {}
