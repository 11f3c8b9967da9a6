"""A Windows of its own for the tests: a Wine prefix with Python. It needs root."""

import os
import pty
import re
import shlex
import shutil
import subprocess
import termios
from contextlib import contextmanager, suppress
from pathlib import Path

from . import supplies

HERE = Path(__file__).parent
TIMEOUT_S = 1200


def windows_path(path):
    """Return the name that a file of this machine has under Wine."""
    return "Z:" + str(Path(path).absolute()).replace("/", "\\")


def checkout(folder):
    """Copy the repository as Git for Windows checks it out, with a text file for each symlink."""
    listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    for name in os.fsdecode(subprocess.check_output(listing, cwd=supplies.REPOSITORY)).split("\0"):
        source, target = supplies.REPOSITORY / name, folder / name
        target.parent.mkdir(parents=True, exist_ok=True)
        if source.is_symlink():
            target.write_text(os.readlink(source))
        elif source.is_file():
            shutil.copy(source, target)
    return folder


class Wine:
    """The programs `wine` and `python` are scripts, which keep their pid when they start Wine.

    To such a process, SIGINT is Ctrl-C and SIGKILL is TerminateProcess. That needs a program's
    whole path: otherwise the pid is that of Wine's `start.exe`.
    """

    def __init__(self, folder):
        self.folder = folder
        self.drive = folder / "prefix/drive_c"
        self.wine, self.python = folder / "wine", folder / "python"
        self._server = folder / "wineserver"

    def create(self):
        """Write the scripts, and copy a Python that has pip and nothing else."""
        self.drive.mkdir(parents=True)
        self._write_script(self.wine, "/usr/lib/wine/wine64")
        self._write_script(self._server, "/usr/lib/wine/wineserver64")
        self._write_script(self.python, "/usr/lib/wine/wine64", r"C:\Python\python.exe")
        # These two hold the pip that micromamba has laid out for Linux, and `lib` would hide `Lib`.
        source, home = supplies.python(), self.drive / "Python"
        shutil.copytree(source, home, ignore=lambda at, _: ["bin", "lib"] * (at == str(source)))

    def start(self):
        """Start Wine's server and its services, which would otherwise hold a program's pipes."""
        with (self.folder / "wine.log").open("ab") as log:
            quiet = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, "check": True}
            subprocess.run([self._server, "--persistent"], **quiet)
            # Wine would offer to download Mono, but PowerShell needs its mscoree later.
            variables = os.environ | {"WINEDLLOVERRIDES": "mscoree="}
            subprocess.run([self.wine, "wineboot"], env=variables, timeout=TIMEOUT_S, **quiet)

    def stop(self):
        """End all programs of this prefix."""
        subprocess.run([self._server, "--kill"], check=True)
        subprocess.run([self._server, "--wait"], check=True, timeout=TIMEOUT_S)

    def install(self, *requirements):
        """Install packages with the Windows Python's own pip."""
        if not (self.drive / "Python/Lib/site-packages/pip").exists():
            self.run("-m", "ensurepip")
        self.run("-m", "pip", "install", "--quiet", "--no-compile", *requirements)

    def run(self, *arguments, program=None, **options):
        """Run Python or another program, and return its output. Fail if its status is not 0."""
        command = [self.wine, program] if program else [self.python]
        done = subprocess.run(
            [*command, *arguments], capture_output=True, timeout=TIMEOUT_S, check=False, **options
        )
        output = done.stdout.decode(errors="replace")
        assert done.returncode == 0, output + done.stderr.decode(errors="replace")
        return output

    def powershell(self, script, folder, *path, timeout_s=TIMEOUT_S):
        """Run a script in a console, with more folders on the PATH, and return what it shows.

        Fail if one of its commands fails. Under Wine, PowerShell and Node.js cannot use a pipe.
        """
        strict = "$ErrorActionPreference = 'Stop'; $PSNativeCommandUseErrorActionPreference = $true"
        file = self.folder / "script.ps1"
        file.write_text(f"{strict}\n{script}\n", encoding="utf-8")
        program = supplies.conda(supplies.POWERSHELL) / "powershell/pwsh.exe"
        options = ["-NoProfile", "-NonInteractive", "-File", windows_path(file)]
        variables = os.environ | {"WINEPATH": ";".join(map(windows_path, path))}
        variables |= {"POWERSHELL_TELEMETRY_OPTOUT": "1", "POWERSHELL_UPDATECHECK": "Off"}
        ours, theirs = pty.openpty()
        termios.tcsetwinsize(theirs, (100, 200))
        command = ["timeout", str(timeout_s), "setsid", "--ctty", "--wait", self.wine, program]
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), theirs)
        with subprocess.Popen([*command, *options], cwd=folder, env=variables, **streams) as shell:
            os.close(theirs)
            shown = _read_screen(ours)
        assert shell.returncode == 0, shown[-30_000:]
        return shown

    def _write_script(self, path, *command):
        variables = {
            "WINEPREFIX": self.drive.parent,
            "WINEDEBUG": "-all",
            "XDG_RUNTIME_DIR": self.folder,
            "WINESERVER": "/usr/lib/wine/wineserver64",
            "LC_ALL": "C.UTF-8",  # for the names of files; Windows programs get code page 1252
            "PIP_NO_INDEX": "1",
            "PIP_FIND_LINKS": windows_path(supplies.wheels()),
        }
        lines = ["#!/bin/sh", "unset VIRTUAL_ENV PYTHONDONTWRITEBYTECODE TMPDIR"]
        lines += [f"export {name}={shlex.quote(str(text))}" for name, text in variables.items()]
        lines += [r"export WINEPATH='C:\Python;C:\Python\Scripts;C:\Python\Library\bin;'$WINEPATH"]
        lines += ["export WINEDLLOVERRIDES='mshtml=;winedbg.exe=;'$WINEDLLOVERRIDES"]
        # Only /usr is the newer Debian's, so Wine sees this machine's other files on the drive Z.
        enter = 'mount --bind "$0/usr" /usr && exec "$@"'
        words = ["unshare", "--mount", "sh", "-c", enter, str(supplies.debian()), *command]
        path.write_text("\n".join([*lines, f'exec {shlex.join(words)} "$@"', ""]))
        os.chmod(path, 0o755)


def _read_screen(terminal):
    """Read until all programs have left a terminal, and return its text without control codes."""
    chunks = []
    with open(terminal, "rb", buffering=0) as screen, suppress(OSError):  # EIO is its end
        while chunk := screen.read(65536):
            chunks.append(chunk)
    text = b"".join(chunks).decode(errors="replace")
    text = re.sub(r"\x1b\[(\d*)C", lambda move: " " * int(move[1] or 1), text)
    return re.sub(r"\x1b\[[\d;?]*[a-zA-Z]|\x1b\].*?\x07|\r", "", text)


@contextmanager
def running(folder):
    wine = Wine(folder)
    wine.create()
    wine.start()
    try:
        yield wine
    finally:
        wine.stop()
