"""DefaultTolerationSeconds: lets pods tolerate a not-ready or unreachable node for five minutes.

Source of the semantics: plugin/pkg/admission/defaulttolerationseconds.
"""

from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.taints import NOT_READY, UNREACHABLE
from kube.api.types.core_v1 import Pod, PodSpec, Toleration
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import ITSELF, PODS, WRITE
from kube.base.cache import once_for_equals

SECONDS: Final = 300

_DEFAULTS: Final = tuple(
    Toleration(key=key, operator="Exists", effect="NoExecute", toleration_seconds=SECONDS)
    for key in (NOT_READY, UNREACHABLE)
)


class DefaultTolerationSeconds:
    name = "DefaultTolerationSeconds"
    operations = WRITE
    resources = PODS
    subresources = ITSELF

    def admit(self, ctx: AdmissionContext) -> Any:
        pod: Pod = ctx.object
        return replace(pod, spec=_with_defaults(pod.spec))


@once_for_equals
def _with_defaults(spec: PodSpec) -> PodSpec:
    held = spec.tolerations
    missing = tuple(each for each in _DEFAULTS if not _has(held, each.key))
    return replace(spec, tolerations=(*held, *missing)) if missing else spec


def _has(tolerations: tuple[Toleration, ...], key: str) -> bool:
    return any(each.key in (key, "") and each.effect in ("NoExecute", "") for each in tolerations)
