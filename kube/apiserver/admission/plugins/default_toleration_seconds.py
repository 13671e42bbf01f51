"""DefaultTolerationSeconds: lets pods tolerate a not-ready or unreachable node for five minutes.

Source of the semantics: plugin/pkg/admission/defaulttolerationseconds.
"""

from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.taints import NOT_READY, UNREACHABLE
from kube.api.types.core_v1 import Pod, PodSpec, Toleration
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import MAIN_RESOURCE_ONLY, PODS, WRITE
from kube.base.cache import memoize_recent_calls

DEFAULT_TOLERATION_SECONDS: Final = 300

_DEFAULT_TOLERATIONS: Final = tuple(
    Toleration(key=key, operator="Exists", effect="NoExecute", toleration_seconds=DEFAULT_TOLERATION_SECONDS)
    for key in (NOT_READY, UNREACHABLE)
)


class DefaultTolerationSeconds:
    name = "DefaultTolerationSeconds"
    operations = WRITE
    resources = PODS
    subresources = MAIN_RESOURCE_ONLY

    def admit(self, ctx: AdmissionContext) -> Any:
        pod: Pod = ctx.object
        return replace(pod, spec=_add_default_tolerations(pod.spec))


@memoize_recent_calls
def _add_default_tolerations(spec: PodSpec) -> PodSpec:
    held = spec.tolerations
    missing = tuple(each for each in _DEFAULT_TOLERATIONS if not _tolerates_no_execute(held, each.key))
    return replace(spec, tolerations=(*held, *missing)) if missing else spec


def _tolerates_no_execute(tolerations: tuple[Toleration, ...], key: str) -> bool:
    return any(each.key in (key, "") and each.effect in ("NoExecute", "") for each in tolerations)
