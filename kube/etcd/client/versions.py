"""Knows which versions of etcd lose data. The facts are from the track record of etcd's robustness tests."""

import re
from dataclasses import dataclass
from typing import Final

from kube.store.errors import StoreError, StoreErrorCode

ALLOWING_VARIABLE: Final = "KUBE_ALLOW_UNSAFE_ETCD"


@dataclass(eq=False)
class UnsafeVersionError(StoreError):
    code = StoreErrorCode.FAILED_PRECONDITION

    version: str
    defect: str

    def __str__(self) -> str:
        return (
            f"etcd {self.version} {self.defect}: upgrade it to 3.5.5 or newer, or to at least 3.4.21 in the 3.4 "
            f"series. If its data does not matter, set {ALLOWING_VARIABLE}=1"
        )


def require_safe_version(version: str, members: int) -> None:
    """Raises UnsafeVersionError. Another implementation of etcd's API may report any version, and is accepted."""
    if not (found := re.match(r"3\.(\d+)\.(\d+)", version)):
        return
    release = int(found[1]), int(found[2])
    if (5, 0) <= release < (5, 3):
        raise UnsafeVersionError(version, "can lose writes in a crash")
    if members == 1 and (release < (4, 21) or (5, 0) <= release < (5, 5)):
        raise UnsafeVersionError(version, "can lose writes in a crash if it has only one member")
