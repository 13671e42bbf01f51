"""Identifiers of API groups, versions, kinds and resources, and their string forms.

These types are used as dict keys. The types with the same names in `meta.v1` are used for serialization.

Source: k8s.io/apimachinery/pkg/runtime/schema.
"""

import re
from typing import Final, Self

import msgspec


class GroupVersion(msgspec.Struct, frozen=True, order=True):
    """An API group and version, printed as `apps/v1` or `v1`. The core group is the empty string."""

    group: str
    version: str

    @classmethod
    def parse(cls, api_version: str) -> Self:
        """Parses an `apiVersion`. Raises ValueError with upstream's message."""
        group, slash, version = api_version.partition("/")
        if not slash:
            return cls("", api_version)
        if "/" in version:
            raise ValueError(f"unexpected GroupVersion string: {api_version}")
        return cls(group, version)

    def __str__(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version


class GroupKind(msgspec.Struct, frozen=True, order=True):
    """A kind without a version, printed as `Deployment.apps` or `Pod`."""

    group: str
    kind: str

    @classmethod
    def parse(cls, text: str) -> Self:
        kind, _, group = text.partition(".")
        return cls(group, kind)

    def __str__(self) -> str:
        return f"{self.kind}.{self.group}" if self.group else self.kind


class GroupResource(msgspec.Struct, frozen=True, order=True):
    """A resource without a version, printed as `deployments.apps` or `pods`."""

    group: str
    resource: str

    @classmethod
    def parse(cls, text: str) -> Self:
        resource, _, group = text.partition(".")
        return cls(group, resource)

    def __str__(self) -> str:
        return f"{self.resource}.{self.group}" if self.group else self.resource


class GroupVersionKind(msgspec.Struct, frozen=True, order=True):
    """A fully qualified kind, printed as `apps/v1, Kind=Deployment` or `/v1, Kind=Pod`."""

    group: str
    version: str
    kind: str

    @classmethod
    def from_api_version(cls, api_version: str, kind: str) -> Self:
        group_version = GroupVersion.parse(api_version)
        return cls(group_version.group, group_version.version, kind)

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version

    def __str__(self) -> str:
        return f"{self.group}/{self.version}, Kind={self.kind}"


_VERSION: Final = re.compile("v([0-9]+)(?:(alpha|beta)([0-9]+))?")
_STABILITY: Final = frozendict({"alpha": 0, "beta": 1, None: 2})


def version_priority(version: str) -> tuple[int, int, int, str]:
    """Returns a sort key that puts preferred versions first: ``v2``, ``v1``, ``v1beta2``, ``v1alpha1``, then
    others by name.
    """
    match = _VERSION.fullmatch(version)
    if match is None:
        return (1, 0, 0, version)
    major, stability, minor = match.groups()
    return (-_STABILITY[stability], -int(major), -int(minor or 0), "")
