"""Windows has no such groups. `commands.open_job` can only end a command's descendants there."""

import errno
from typing import NoReturn


def open_group(*_: object, **__: object) -> NoReturn:
    raise OSError(errno.ENOTSUP, "Windows has no process groups")
