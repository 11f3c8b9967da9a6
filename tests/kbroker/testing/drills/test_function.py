import logging

from kbroker.testing.drills.function import drill


def test_only_the_calm_run_logs_warnings_and_the_level_is_restored(monkeypatch, caplog):
    log = logging.getLogger("kbroker.controller.active")

    async def run_drills(options, on_result):
        log.warning("a setting is ignored")
        on_result(None)
        log.warning("fenced broker 1")

    monkeypatch.setattr("kbroker.testing.drills.runner.run_drills", run_drills)
    drill(["x"])
    log.warning("afterwards")
    assert caplog.messages == ["a setting is ignored", "afterwards"]
