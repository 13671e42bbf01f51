"""Defaults of Deployments, ReplicaSets, StatefulSets and DaemonSets.

Source of the semantics: pkg/apis/apps/v1/defaults.go; KEP-961 (StatefulSet maxUnavailable), KEP-1847 (PVC
retention).
"""

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from kube.api.defaults.core_v1 import default_persistent_volume_claim
from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.defaults.pod import default_pod_template_spec
from kube.api.types import apps_v1
from kube.apimachinery.meta.v1 import ObjectMeta

ROLLING_UPDATE: Final = "RollingUpdate"
REVISION_HISTORY: Final = 10
_RETAIN_PVCS_POLICY: Final = apps_v1.StatefulSetPersistentVolumeClaimRetentionPolicy(
    when_deleted="Retain", when_scaled="Retain"
)


def _make_strategy_defaulter(empty: Any, **defaults: Any) -> Default:
    """Returns a defaulter for an update strategy. An unset type becomes RollingUpdate, and ``defaults`` fill
    in the ``rollingUpdate`` parameters.
    """
    complete = make_field_defaulter(**defaults)

    def default_strategy(strategy: Any) -> Any:
        if strategy.type not in ("", ROLLING_UPDATE):
            return strategy
        rolling = complete(strategy.rolling_update or empty)
        if strategy.type and rolling is strategy.rolling_update:
            return strategy
        return replace(strategy, type=ROLLING_UPDATE, rolling_update=rolling)

    return default_strategy


_STATEFULSET_STRATEGY_DEFAULTER: Final = _make_strategy_defaulter(
    apps_v1.RollingUpdateStatefulSetStrategy(), partition=0, max_unavailable=1
)


def _default_stateful_set_strategy(strategy: apps_v1.StatefulSetUpdateStrategy) -> Any:
    """Defaults a StatefulSet's update strategy. If the user set ``type`` but not ``rollingUpdate``, the
    strategy is left unchanged.
    """
    return (
        strategy
        if strategy.type and strategy.rolling_update is None
        else _STATEFULSET_STRATEGY_DEFAULTER(strategy)
    )


TEMPLATE_GENERATION: Final = "deprecated.daemonset.template.generation"


def _default_template_generation(meta: ObjectMeta) -> ObjectMeta:
    """Adds the template generation annotation. Upstream uses it to store the ``templateGeneration`` field of
    old API versions.
    """
    if TEMPLATE_GENERATION in meta.annotations:
        return meta
    return replace(meta, annotations={**meta.annotations, TEMPLATE_GENERATION: "0"})


DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {
        apps_v1.DaemonSet: make_field_defaulter(
            metadata=_default_template_generation,
            spec=make_field_defaulter(
                update_strategy=_make_strategy_defaulter(
                    apps_v1.RollingUpdateDaemonSet(), max_unavailable=1, max_surge=0
                ),
                revision_history_limit=REVISION_HISTORY,
                template=default_pod_template_spec,
            ),
        ),
        apps_v1.Deployment: make_field_defaulter(
            spec=make_field_defaulter(
                replicas=1,
                strategy=_make_strategy_defaulter(
                    apps_v1.RollingUpdateDeployment(), max_unavailable="25%", max_surge="25%"
                ),
                revision_history_limit=REVISION_HISTORY,
                progress_deadline_seconds=600,
                template=default_pod_template_spec,
            )
        ),
        apps_v1.ReplicaSet: make_field_defaulter(
            spec=make_field_defaulter(replicas=1, template=default_pod_template_spec)
        ),
        apps_v1.StatefulSet: make_field_defaulter(
            spec=make_field_defaulter(
                pod_management_policy="OrderedReady",
                update_strategy=_default_stateful_set_strategy,
                persistent_volume_claim_retention_policy=_RETAIN_PVCS_POLICY,
                replicas=1,
                revision_history_limit=REVISION_HISTORY,
                template=default_pod_template_spec,
                volume_claim_templates=default_persistent_volume_claim,
            )
        ),
    }
)
