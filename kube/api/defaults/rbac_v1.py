"""Defaults of role bindings: the API group of the role and of the subjects.

Source of the semantics: pkg/apis/rbac/v1/defaults.go.
"""

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.types.rbac_v1 import ClusterRoleBinding, RoleBinding, Subject

GROUP: Final = "rbac.authorization.k8s.io"


def _default_subject(subject: Subject) -> Subject:
    if subject.api_group or subject.kind not in ("User", "Group"):
        return subject
    return replace(subject, api_group=GROUP)


_BINDING: Final = make_field_defaulter(
    role_ref=make_field_defaulter(api_group=GROUP), subjects=_default_subject
)

DEFAULTS: Final[Mapping[type, Default]] = frozendict({ClusterRoleBinding: _BINDING, RoleBinding: _BINDING})
