"""Tells whether other users have access to a file, and gives them access."""

import os

from kbroker.system import files

from .signals import IS_WINDOWS


def is_private(path):
    if not IS_WINDOWS:
        return os.stat(path).st_mode & 0o077 == 0
    is_directory = os.path.isdir(path)
    path = str(path)
    fd = files.hold_directory(path) if is_directory else files.open_descriptor(path, os.O_RDONLY)
    try:
        return files.why_not_private(fd, path) is None
    finally:
        os.close(fd)


def share_with_all(path):
    if not IS_WINDOWS:
        os.chmod(path, 0o644)
        return
    import win32security as security

    everyone = security.ConvertStringSecurityDescriptorToSecurityDescriptor(
        "D:(A;;FA;;;WD)", security.SDDL_REVISION_1
    )
    security.SetFileSecurity(str(path), security.DACL_SECURITY_INFORMATION, everyone)
