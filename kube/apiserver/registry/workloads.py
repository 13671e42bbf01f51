# ruff: noqa: ARG002  # hooks share signatures, whether or not they read every argument
"""The Deployment and DaemonSet strategies.

Source of the semantics: pkg/registry/apps (strategy.go of each kind).
"""

from msgspec.structs import replace

from kube.api.defaults.apps_v1 import TEMPLATE_GENERATION
from kube.api.types.apps_v1 import DaemonSet, Deployment
from kube.api.validation_base.equality import semantic_equal
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.strategy import RegistryStrategy, differs_outside_status, with_generation


class DeploymentStrategy(RegistryStrategy):
    def prepare_for_update(self, ctx: RequestContext, new: Deployment, old: Deployment) -> Deployment:
        """Annotation changes also increment the generation, because annotations are copied to ReplicaSets."""
        new = replace(new, status=old.status)
        if differs_outside_status(new, old) or new.metadata.annotations != old.metadata.annotations:
            new = with_generation(new, old.metadata.generation + 1)
        return new


class DaemonSetStrategy(RegistryStrategy):
    """Keeps a counter of pod template changes in an annotation of the DaemonSet. The annotation replaces the
    templateGeneration field of older API versions.
    """

    def prepare_for_create(self, ctx: RequestContext, obj: DaemonSet) -> DaemonSet:
        asked = _get_template_generation(obj)
        return _with_template_generation(super().prepare_for_create(ctx, obj), max(asked, 1))

    def prepare_for_update(self, ctx: RequestContext, new: DaemonSet, old: DaemonSet) -> DaemonSet:
        held = _get_template_generation(old)
        changed = not semantic_equal(new.spec.template, old.spec.template)
        new = _with_template_generation(new, held + 1 if changed else held)
        prepared: DaemonSet = super().prepare_for_update(ctx, new, old)
        return prepared


def _get_template_generation(obj: DaemonSet) -> int:
    text = obj.metadata.annotations.get(TEMPLATE_GENERATION, "")
    return int(text) if text.isascii() and text.isdigit() else 0


def _with_template_generation(obj: DaemonSet, generation: int) -> DaemonSet:
    meta = obj.metadata
    if not generation or meta.annotations.get(TEMPLATE_GENERATION) == str(generation):
        return obj
    annotations = {**meta.annotations, TEMPLATE_GENERATION: str(generation)}
    return replace(obj, metadata=replace(meta, annotations=annotations))
