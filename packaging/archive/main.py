"""The program of the self-contained archive: the command `kbroker`, or one of its helpers."""

import os
import sys

from kbroker.local.interpreter import MODULE_OPTION
from kbroker.system.tuning import begin_start


def restore_environment() -> None:
    """Undo what PyInstaller has set, so that `kbroker run` does not pass it to its command."""
    original = os.environ.pop("LD_LIBRARY_PATH_ORIG", None)
    if original is not None:
        os.environ["LD_LIBRARY_PATH"] = original
    elif sys.platform == "linux":
        os.environ.pop("LD_LIBRARY_PATH", None)
    for name in [each for each in os.environ if each.startswith("_PYI_")]:
        del os.environ[name]


def main() -> int:
    restore_environment()
    if sys.argv[1:3] == [MODULE_OPTION, "kbroker.testing.template"]:
        begin_start()  # as the launcher does for a Python interpreter
        from kbroker.testing.template import main as run_template

        run_template()
    runnable = ("kbroker.compat.", "kbroker.container.scripts")
    if sys.argv[1:2] == [MODULE_OPTION] and "".join(sys.argv[2:3]).startswith(runnable):
        import runpy

        del sys.argv[:2]
        runpy.run_module(sys.argv[0], run_name="__main__")
        return 0
    from kbroker.cli import main as run_command

    return run_command()


if __name__ == "__main__":
    sys.exit(main())
