"""Chooses the signals that end a command."""

from __future__ import annotations

import signal


def unless_nohup(*numbers: signal.Signals) -> list[signal.Signals]:
    """Return these signals, without SIGHUP if `nohup` has made this process ignore it."""
    is_under_nohup = signal.getsignal(signal.SIGHUP) is signal.SIG_IGN
    return [each for each in numbers if each != signal.SIGHUP or not is_under_nohup]
