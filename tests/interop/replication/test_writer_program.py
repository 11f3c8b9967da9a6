"""The producer process whose acknowledgements the tests of failovers wait for."""

import math
import signal
from collections import deque

from tests.interop import writer_program


class PromptSender:
    """A Sender whose records are acknowledged at once. It stops the writer at the third."""

    under_way = 0

    def __init__(self, capsys):
        self._capsys = capsys
        self.lines = deque()
        self.printed = []  # before each send

    def send(self, partition, value):
        self.printed.append(self._capsys.readouterr().out)
        self.lines.append(f"{int(value)}\n")
        if len(self.printed) == 3:
            signal.raise_signal(signal.SIGTERM)

    def flush(self):
        pass


def test_a_writer_that_is_behind_its_rate_still_prints_each_acknowledgement(capsys):
    sender = PromptSender(capsys)
    handler = signal.getsignal(signal.SIGTERM)
    try:
        writer_program.run(sender, partitions=1, rate=math.inf)
    finally:
        signal.signal(signal.SIGTERM, handler)

    assert sender.printed == ["", "0\n", "1\n"]
