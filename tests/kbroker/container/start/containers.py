"""Runs the image's start in this process, in a directory that stands for the container."""

import logging
import os

from kbroker.cli import serve
from kbroker.container.start import mounted, stock_files
from kbroker.container.start.commands import main


class Container:
    """A directory with the image's stock files, in which the start runs up to the broker."""

    def __init__(self, root, monkeypatch):
        self.root, self._patch = root, monkeypatch
        stock_files.install(str(root))
        monkeypatch.setattr(mounted, "ROOT", str(root))
        monkeypatch.setattr("kbroker.cli.shared.streams.standard_streams.take_over", lambda: None)
        monkeypatch.setattr(serve, "run", self._keep_config)

    def _keep_config(self, arguments):
        self.config = serve._settings(arguments).config
        return 0

    def path(self, path):
        return self.root / path.lstrip("/")

    def mount(self, path, text=""):
        self.write(path, text)
        with self.write("/proc/self/mountinfo").open("a") as table:
            table.write(f"2 1 0:1 / {path} rw - ext4 /dev/a rw\n")

    def write(self, path, text=None):
        file = self.path(path)
        file.parent.mkdir(parents=True, exist_ok=True)
        if text is not None:
            file.write_text(text)
        return file

    def append(self, path, text):
        self.write(path, self.path(path).read_text() + text)

    def status(self, *words, **variables):
        with self._patch.context() as patch:
            patch.setattr(os, "environ", variables)
            return main([str(each) for each in words])

    def start(self, *words, **variables):
        assert self.status(*(words or ["run"]), **variables) == 0
        return self.config


def warnings(caplog):
    return "\n".join(each.message for each in caplog.records if each.levelno >= logging.WARNING)
