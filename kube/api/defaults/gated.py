"""Defaults that depend on feature gates. They have no effect on the latest Kubernetes version unless a gate
is changed.

Source of the semantics: pkg/apis/core/v1/defaults.go, pkg/apis/scheduling/v1beta1/defaults.go.
"""

from typing import Any

from msgspec.structs import replace

from kube.api.defaults.pod import default_pod_level_resources
from kube.api.releases.features import EnabledFeatureGates


def apply_gated_defaults(obj: Any, features: EnabledFeatureGates) -> Any:
    """Applies the defaults that depend on feature gates to a built-in object. Call it after the kind's other
    defaults.
    """
    kind = obj.__class__.__name__
    if kind == "Pod" and obj.spec.resources is not None:
        if "PodLevelResources" in features and "PodLevelResourcesFixDefaulting" not in features:
            return replace(obj, spec=default_pod_level_resources(obj.spec, features))
    elif kind == "PodGroup" and obj.spec.preemption_policy is None and "PodGroupPreemptionPolicy" in features:
        return replace(obj, spec=replace(obj.spec, preemption_policy="PreemptLowerPriority"))
    return obj
