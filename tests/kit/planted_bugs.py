"""Plants a bug in every broker of the processes that a test starts."""

from kbroker.local.traceback_file import TRACEBACKS_VARIABLE

NAMED = "raised RuntimeError: planted"
RETENTION = ("kbroker.broker.log_dirs.maintenance", "retention")
REPLAY = ("kbroker.broker.coordinators.runtime.loader", "Loader._replay_log")
LOAD = ("kbroker.broker.coordinators.group.shard", "GroupShard.on_loaded")

_SITECUSTOMIZE = """
from importlib.machinery import SourceFileLoader

def fail(*arguments):
    raise RuntimeError("planted")

def exec_module(loader, module, original=SourceFileLoader.exec_module):
    original(loader, module)
    if module.__name__ == {0!r}:
        assert module.{1}
        module.{1} = fail

SourceFileLoader.exec_module = exec_module
"""


def plant(bug, folder, monkeypatch):
    """Make a function raise. `bug` is its module and its name."""
    (site := folder / "planted").mkdir()
    (site / "sitecustomize.py").write_text(_SITECUSTOMIZE.format(*bug))
    monkeypatch.setenv("PYTHONPATH", str(site))
    monkeypatch.delenv(TRACEBACKS_VARIABLE)
