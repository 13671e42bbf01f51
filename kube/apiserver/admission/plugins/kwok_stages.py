"""Rejects a KWOK Stage that this cluster could not play. Kubernetes has no such plugin."""

from collections.abc import Callable
from typing import Any

from kube.apimachinery.errors import forbidden
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import MAIN_RESOURCE_ONLY

CheckStage = Callable[[Any], object]
"""Raises ValueError for a Stage that can't be played."""


class KwokStagesPlugin:
    name = "KwokStages"
    operations = frozenset(("CREATE", "UPDATE"))
    resources = frozenset((("kwok.x-k8s.io", "stages"),))
    subresources = MAIN_RESOURCE_ONLY

    def __init__(self, check: CheckStage) -> None:
        self._check = check

    def validate(self, ctx: AdmissionContext) -> None:
        # A stored Stage must still be able to lose its finalizers.
        if ctx.old_object is not None and ctx.old_object.spec == ctx.object.spec:
            return
        try:
            self._check(ctx.object)
        except ValueError as error:
            why = f"{error}. Change the Stage, or turn off the controller kwok and run KWOK itself"
            raise forbidden("stages.kwok.x-k8s.io", ctx.object.metadata.name, why) from None
