"""AppArmor profiles of new pods: the deprecated annotations are copied into the fields that replace them.

Source of the semantics: pkg/registry/core/pod/strategy.go (applyAppArmorVersionSkew); KEP-24.
"""

from msgspec.structs import replace

from kube.api.types.core_v1 import Container, Pod, PodSpec, SecurityContext
from kube.api.validation.security_context import APPARMOR_PREFIX
from kube.api.warnings.pod_containers import (
    APP_ARMOR_DEPRECATED,
    has_container_annotations,
    parse_app_armor_annotation,
)
from kube.apiserver.registry.context import RequestContext


def with_app_armor_fields(ctx: RequestContext, pod: Pod, spec: PodSpec) -> PodSpec:
    """Returns ``spec`` with AppArmor fields set from the pod's annotations. Warns that the annotations are
    deprecated.
    """
    if not has_container_annotations(pod.metadata.annotations):
        return spec
    if spec.os is not None and spec.os.name == "windows":
        return spec
    return replace(
        spec,
        init_containers=tuple(_annotation_to_profile_field(ctx, pod, each) for each in spec.init_containers),
        containers=tuple(_annotation_to_profile_field(ctx, pod, each) for each in spec.containers),
    )


def _annotation_to_profile_field(ctx: RequestContext, pod: Pod, container: Container) -> Container:
    key = f"{APPARMOR_PREFIX}{container.name}"
    annotation = pod.metadata.annotations.get(key)
    context = container.security_context
    if annotation is None or (context is not None and context.app_armor_profile is not None):
        return container
    profile = parse_app_armor_annotation(annotation)
    whole = pod.spec.security_context
    if profile is not None and whole is not None and profile == whole.app_armor_profile:
        return container
    ctx.warn(f"metadata.annotations[{key}]: {APP_ARMOR_DEPRECATED}")
    if profile is None:
        return container
    context = replace(context or SecurityContext(), app_armor_profile=profile)
    return replace(container, security_context=context)
