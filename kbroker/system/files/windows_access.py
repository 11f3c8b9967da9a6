"""Owners and access control lists on Windows. Users and groups are named by their SIDs."""

from contextlib import closing
from functools import cache
from typing import Any, Final, NamedTuple

import ntsecuritycon as rights
import win32api
import win32security

_EVERYONE: Final = "S-1-1-0"
_ALL_USERS: Final = (_EVERYONE, "S-1-5-11", "S-1-5-32-545")  # also Authenticated Users, and Users
# Like root, the system and the administrators can take any file. The latter own what an elevated
# process creates.
_SUPERUSERS: Final = ("S-1-5-18", "S-1-5-32-544")
_OWNER_RIGHTS: Final = "S-1-3-4"
_ADD_OR_DELETE_FILES: Final = rights.FILE_ADD_FILE | rights.FILE_DELETE_CHILD


class Access(NamedTuple):
    """The owner of a file, and each entry that grants rights, as (SID, rights)."""

    owner: str
    grants: list[tuple[str, int]]

    @property
    def is_ours(self) -> bool:
        return self.owner in (_user(), *_SUPERUSERS)

    @property
    def admits_others(self) -> bool:
        return any(sid not in (_user(), _OWNER_RIGHTS, *_SUPERUSERS) for sid, _ in self.grants)

    @property
    def lets_all_write(self) -> bool:
        return any(sid in _ALL_USERS and mask & _ADD_OR_DELETE_FILES for sid, mask in self.grants)


def access_of(handle: int) -> Access:
    """Read the security descriptor of an open file or directory. Raises pywintypes.error."""
    parts = win32security.OWNER_SECURITY_INFORMATION | win32security.DACL_SECURITY_INFORMATION
    descriptor = win32security.GetSecurityInfo(handle, win32security.SE_FILE_OBJECT, parts)
    owner, acl = descriptor.GetSecurityDescriptorOwner(), descriptor.GetSecurityDescriptorDacl()
    name = _EVERYONE if owner is None else win32security.ConvertSidToStringSid(owner)
    if acl is None:  # as on FAT
        return Access(name, [(_EVERYONE, rights.FILE_ALL_ACCESS)])
    grants = []
    for index in range(acl.GetAceCount()):
        try:
            (kind, flags), mask, *_, sid = acl.GetAce(index)
        except NotImplementedError:  # an entry with a condition, which may admit anybody
            grants.append((_EVERYONE, rights.FILE_ALL_ACCESS))
            continue
        if kind == rights.ACCESS_ALLOWED_ACE_TYPE and not flags & rights.INHERIT_ONLY_ACE:
            grants.append((win32security.ConvertSidToStringSid(sid), mask))
    return Access(name, grants)


@cache
def private_attributes() -> Any:
    """Return the attributes of a file that inherits no rights, and admits this user alone."""
    attributes = win32security.SECURITY_ATTRIBUTES()
    attributes.bInheritHandle = False
    attributes.SECURITY_DESCRIPTOR = (
        win32security.ConvertStringSecurityDescriptorToSecurityDescriptor(
            f"D:P(A;;FA;;;{_user()})(A;;FA;;;SY)", win32security.SDDL_REVISION_1
        )
    )
    return attributes


@cache
def _user() -> str:
    process = win32api.GetCurrentProcess()
    with closing(win32security.OpenProcessToken(process, win32security.TOKEN_QUERY)) as token:
        sid, _ = win32security.GetTokenInformation(token, win32security.TokenUser)
    return str(win32security.ConvertSidToStringSid(sid))
