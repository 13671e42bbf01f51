"""Looks up a container's user and groups in the image's ``/etc/passwd`` and ``/etc/group``. Does no I/O.

Follows WithUser and WithAdditionalGIDs in containerd's pkg/oci.
"""

from collections.abc import Iterator
from typing import Final

from kube.cri.interface import RuntimeServiceError
from kube.cri.linux import LinuxContainerSecurityContext, LinuxContainerUser, SupplementalGroupsPolicy

_ID_MAX: Final = 2**31 - 1


def resolve_container_user(
    context: LinuxContainerSecurityContext, image_user: str, passwd: str, group: str
) -> LinuxContainerUser:
    """Resolves the UID, GID and supplemental groups. ``image_user`` is the image's user, such as
    ``USER:GROUP``. Raises RuntimeServiceError.
    """
    wanted, _, wanted_group = image_user.partition(":")
    if context.run_as_user is not None or context.run_as_username:
        wanted = context.run_as_username if context.run_as_user is None else str(context.run_as_user)
        wanted_group = ""
    if context.run_as_group is not None:
        wanted_group = str(context.run_as_group)
    name, uid, gid = _find_user(wanted or "0", passwd)
    if wanted_group:
        gid = _find_group(wanted_group, group)
    if max(uid, gid) > _ID_MAX:  # crun or runc could truncate a larger ID to 0 (root)
        raise RuntimeServiceError(
            f'invalid USER value "{uid}:{gid}": {"uid" if uid > _ID_MAX else "gid"} out of range'
        )
    groups = {gid, *context.supplemental_groups}
    if name and context.supplemental_groups_policy is SupplementalGroupsPolicy.MERGE:
        # For the user "app", skip the group "app". That group is normally the primary group, and the process
        # must lose it if runAsGroup sets another.
        others = (fields for fields in _parse_passwd_or_group_lines(group, 4) if fields[0] != name)
        groups.update(int(fields[2]) for fields in others if name in fields[3].split(","))
    return LinuxContainerUser(uid, gid, tuple(sorted(groups)))


def _find_user(wanted: str, passwd: str) -> tuple[str, int, int]:
    """Returns a user's name, UID and GID. A numeric user does not need a passwd entry."""
    for fields in _parse_passwd_or_group_lines(passwd, 4):
        is_wanted = int(fields[2]) == int(wanted) if _is_number(wanted) else fields[0] == wanted
        if is_wanted and _is_number(fields[3]):
            return fields[0], int(fields[2]), int(fields[3])
    if _is_number(wanted):
        return "", int(wanted), 0
    raise RuntimeServiceError(f"no users found: the image has no user {wanted}")


def _find_group(wanted: str, group: str) -> int:
    if _is_number(wanted):
        return int(wanted)
    for fields in _parse_passwd_or_group_lines(group, 3):
        if fields[0] == wanted:
            return int(fields[2])
    raise RuntimeServiceError(f"no groups found: the image has no group {wanted}")


def _parse_passwd_or_group_lines(text: str, count: int) -> Iterator[list[str]]:
    """Yields the fields of each passwd or group line that has at least ``count`` fields and a numeric ID."""
    for line in text.splitlines():
        fields = line.strip().split(":")
        if len(fields) >= count and _is_number(fields[2]):
            yield fields


def _is_number(text: str) -> bool:
    # Numbers with 19 or more digits may overflow an int64, and Go would reject them.
    return text.isascii() and text.isdigit() and len(text) < 19
