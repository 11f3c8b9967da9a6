"""A test's process that crashes costs its own check, and not the run."""

from .running import checks, compat

TEST = "test_api_versions_lists_kafkas_version_ranges[0]"
CRASHING = f"behaviour.handshake/{TEST}"
# Python imports this in every process of the command.
SITECUSTOMIZE = f"""
import os, resource, signal, sys
def crash(event, _arguments):
    if event == "socket.connect" and {TEST!r} in os.getenv("PYTEST_CURRENT_TEST", ""):
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        os.kill(os.getpid(), signal.SIGSEGV)
sys.addaudithook(crash)
"""


def test_a_segmentation_fault_leaves_one_check_not_judged_and_the_others_run(
    broker, tmp_path, monkeypatch
):
    (tmp_path / "sitecustomize.py").write_text(SITECUSTOMIZE)
    words = "--at-once=1", *checks(CRASHING.partition("[")[0])
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    ended = compat(tmp_path, broker.bootstrap, *words)
    outcomes = ended.outcomes()
    assert outcomes.pop(CRASHING) == ("not judged", "its process crashed in a client library")
    assert list(outcomes.values()).count(("equal", "")) >= 2
    assert (ended.status, ended.report["ended"]) == (0, None)
    assert "its process crashed" in ended.out
