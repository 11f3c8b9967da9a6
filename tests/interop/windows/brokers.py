"""`kbroker serve` under Wine, for the clients and helpers of the other tests."""

import signal
import subprocess

from kbroker.compat.brokers import STOP_TIMEOUT_S, Kbroker

from .wine import windows_path


class WindowsKbroker(Kbroker):
    name = "kbroker on Windows"

    def __init__(self, wine, folder, settings=None, **options):
        super().__init__(folder, settings, python=str(wine.python), **options)

    def stop(self):
        """Press Ctrl-C, wait, and return the exit status."""
        self._process.send_signal(signal.SIGINT)
        try:
            return self._process.wait(STOP_TIMEOUT_S)
        finally:
            self.kill()

    def _spawn(self, log):
        command = [self.python, "-m", "kbroker", "serve", *self._options]
        command += ["--listen", f"{self.host}:{self.port}", "--data", windows_path(self.data)]
        command += [f"--set={key}={value}" for key, value in self.settings.items()]
        # Not in the checkout, so that it imports the installed wheel.
        return subprocess.Popen(
            command, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log
        )
