"""The producer process whose acknowledgements the tests of failovers wait for."""

import signal
from collections import deque
from unittest.mock import Mock

from kbroker.compat.clients import writer_program


def test_a_writer_that_is_behind_its_rate_still_prints_each_acknowledgement(monkeypatch, capsys):
    handlers, printed = {}, []
    clock = Mock(monotonic=lambda: len(printed))  # each send takes a second
    monkeypatch.setattr(writer_program, "time", clock)
    monkeypatch.setattr(signal, "signal", handlers.__setitem__)

    def send(partition, value):
        printed.append(capsys.readouterr().out)
        sender.lines.append(f"{int(value)}\n")
        if len(printed) == 3:
            handlers[signal.SIGTERM](signal.SIGTERM, None)

    sender = Mock(lines=deque(), under_way=0, send=send)
    writer_program.run(sender, partitions=1, rate=100)

    assert printed == ["", "0\n", "1\n"]
