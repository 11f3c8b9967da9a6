"""Let tests send signals to the processes that they start."""

import signal


def restore_signals() -> None:
    """Restore SIGINT and SIGHUP, which background jobs and nohup ignore for all their children."""
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    if hasattr(signal, "SIGHUP") and signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
        signal.signal(signal.SIGHUP, signal.SIG_DFL)
