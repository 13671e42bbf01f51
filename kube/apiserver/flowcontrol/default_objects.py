"""The priority levels and flow schemas that every cluster has (k8s.io/apiserver/pkg/apis/flowcontrol/bootstrap)."""

from collections.abc import Iterator, Sequence
from functools import cache
from typing import Any, Final

from msgspec.structs import replace

from kube.api.defaults import apply_defaults
from kube.api.types import flowcontrol_v1 as v1
from kube.apimachinery.meta.v1 import ObjectMeta

_AUTO_UPDATE: Final = "apf.kubernetes.io/autoupdate-spec"
"""The annotation that lets a newer release reset a FlowSchema or PriorityLevelConfiguration to its defaults."""

_MANDATORY: Final = ("exempt", "catch-all")

_LEVELS: Final = frozendict(
    {
        "system": (30, 33, (64, 6, 50)),
        "node-high": (40, 25, (64, 6, 50)),
        "leader-election": (10, 0, (16, 4, 50)),
        "workload-high": (40, 50, (128, 6, 50)),
        "workload-low": (100, 90, (128, 6, 50)),
        "global-default": (20, 50, (128, 6, 50)),
        "catch-all": (5, 0, None),
    }
)
"""Maps each level's name to (shares, lendable percent, queuing settings). The queuing settings are (queues,
hand size, queue length limit). A level without queues rejects excess requests.
"""

_ALL_USER_GROUPS: Final = ("group:system:unauthenticated", "group:system:authenticated")
_NODES: Final = ("group:system:nodes",)
_KUBE_SYSTEM: Final = "serviceaccount:kube-system:*"
_CONTROLLER_MANAGER: Final = "user:system:kube-controller-manager"
_SCHEDULER: Final = "user:system:kube-scheduler"
_ALL_RESOURCES_RULE: Final = ("*", "*", "*", True)
_LEASES: Final = ("coordination.k8s.io", "leases", False)

_SCHEMAS: Final = (
    ("exempt", "exempt", 1, "", ("group:system:masters",), (_ALL_RESOURCES_RULE,), "*"),
    ("probes", "exempt", 2, "", _ALL_USER_GROUPS, (), "/healthz /readyz /livez"),
    ("system-leader-election", "leader-election", 100, "ByUser", (_CONTROLLER_MANAGER, _SCHEDULER, _KUBE_SYSTEM), (("get create update", *_LEASES),), ""),
    ("system-node-high", "node-high", 400, "ByUser", _NODES, (("*", "", "nodes nodes/status", True), ("*", *_LEASES)), ""),
    ("system-nodes", "system", 500, "ByUser", _NODES, (_ALL_RESOURCES_RULE,), "*"),
    ("kube-controller-manager", "workload-high", 800, "ByNamespace", (_CONTROLLER_MANAGER,), (_ALL_RESOURCES_RULE,), "*"),
    ("kube-scheduler", "workload-high", 800, "ByNamespace", (_SCHEDULER,), (_ALL_RESOURCES_RULE,), "*"),
    ("kube-system-service-accounts", "workload-high", 900, "ByNamespace", (_KUBE_SYSTEM,), (_ALL_RESOURCES_RULE,), "*"),
    ("service-accounts", "workload-low", 9000, "ByUser", ("group:system:serviceaccounts",), (_ALL_RESOURCES_RULE,), "*"),
    ("global-default", "global-default", 9900, "ByUser", _ALL_USER_GROUPS, (_ALL_RESOURCES_RULE,), "*"),
    ("catch-all", "catch-all", 10000, "ByUser", _ALL_USER_GROUPS, (_ALL_RESOURCES_RULE,), "*"),
)  # fmt: skip
"""Each entry is (name, priority level, precedence, distinguisher, subjects, resource rules, non-resource
URLs). A resource rule is (verbs, group, resources, cluster scope).
"""


def iter_default_flowcontrol_objects() -> Iterator[v1.PriorityLevelConfiguration | v1.FlowSchema]:
    """Yields the default priority levels, then the default flow schemas."""
    exempt = v1.ExemptPriorityLevelConfiguration(nominal_concurrency_shares=0, lendable_percent=0)
    spec = v1.PriorityLevelConfigurationSpec(type="Exempt", exempt=exempt)
    yield v1.PriorityLevelConfiguration(metadata=_build_metadata("exempt"), spec=spec)
    for name, (shares, lendable, queuing) in _LEVELS.items():
        response = v1.LimitResponse(type="Reject")
        if queuing is not None:
            queues, hand, length = queuing
            queuing_ = v1.QueuingConfiguration(queues=queues, hand_size=hand, queue_length_limit=length)
            response = v1.LimitResponse(type="Queue", queuing=queuing_)
        limited = v1.LimitedPriorityLevelConfiguration(
            nominal_concurrency_shares=shares, lendable_percent=lendable, limit_response=response
        )
        spec = v1.PriorityLevelConfigurationSpec(type="Limited", limited=limited)
        yield apply_defaults(v1.PriorityLevelConfiguration(metadata=_build_metadata(name), spec=spec))
    yield from map(_build_flow_schema, _SCHEMAS)


@cache
def _mandatory_objects(kind: type) -> tuple[Any, ...]:
    return tuple(
        obj
        for obj in iter_default_flowcontrol_objects()
        if isinstance(obj, kind) and obj.metadata.name in _MANDATORY
    )


def add_mandatory_objects(objects: Sequence[Any], kind: type) -> list[Any]:
    """Returns the objects plus the mandatory `exempt` and `catch-all` objects, in case those were deleted."""
    names = {obj.metadata.name for obj in objects}
    return [*objects, *(obj for obj in _mandatory_objects(kind) if obj.metadata.name not in names)]


def merge_default_spec(existing: Any, wanted: Any) -> Any:
    """Returns the existing object with its spec reset to the default, or None if no update is needed. An
    object is reset only if it is mandatory or has the auto-update annotation.
    """
    is_ours = (
        existing.metadata.name in _MANDATORY or existing.metadata.annotations.get(_AUTO_UPDATE) == "true"
    )
    return replace(existing, spec=wanted.spec) if is_ours and existing.spec != wanted.spec else None


def _build_metadata(name: str) -> ObjectMeta:
    return ObjectMeta(name=name, annotations={_AUTO_UPDATE: "true"})


def _build_flow_schema(row: tuple[Any, ...]) -> v1.FlowSchema:
    name, level, precedence, distinguisher, subjects, resources, paths = row
    rules = v1.PolicyRulesWithSubjects(
        subjects=tuple(map(_parse_subject, subjects)),
        resource_rules=tuple(
            v1.ResourcePolicyRule(
                verbs=tuple(verbs.split()),
                api_groups=(group,),
                resources=tuple(names.split()),
                namespaces=("*",),
                cluster_scope=cluster,
            )
            for verbs, group, names, cluster in resources
        ),
        non_resource_rules=(
            v1.NonResourcePolicyRule(
                verbs=("*",) if paths == "*" else ("get",), non_resource_urls=tuple(paths.split())
            ),
        )
        if paths
        else (),
    )
    spec = v1.FlowSchemaSpec(
        priority_level_configuration=v1.PriorityLevelConfigurationReference(name=level),
        matching_precedence=precedence,
        distinguisher_method=v1.FlowDistinguisherMethod(type=distinguisher) if distinguisher else None,
        rules=(rules,),
    )
    return v1.FlowSchema(metadata=_build_metadata(name), spec=spec)


def _parse_subject(text: str) -> v1.Subject:
    kind, _, name = text.partition(":")
    if kind == "user":
        return v1.Subject(kind="User", user=v1.UserSubject(name=name))
    if kind == "group":
        return v1.Subject(kind="Group", group=v1.GroupSubject(name=name))
    namespace, _, name = name.partition(":")
    return v1.Subject(
        kind="ServiceAccount", service_account=v1.ServiceAccountSubject(namespace=namespace, name=name)
    )
