"""Computes the features enabled on an API server from ``releases.tsv``.

Each row of that file is a feature gate or a release, with one cell per Kubernetes version:
- ``on``, ``off``, ``-`` (not added yet) or ``gone`` (removed);
- plus ``!`` if the gate is locked;
- plus ``:alpha`` or ``:beta``, only for gates that affect this server.

The last columns list the fields, resources and admission plugins that the row enables. Source:
pkg/features/kube_features.go and k8s.io/api of each release.
"""

from collections.abc import Iterator, Mapping
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path
from typing import Final

from msgspec import Struct

from kube.base.cache import memoize
from kube.base.spelling import format_suggestion
from kube.base.version import KUBERNETES_VERSIONS

GANG_SCHEDULING_GATES: Final = ("GenericWorkload", "GangScheduling")
_POD_GROUP_GATES: Final = (*GANG_SCHEDULING_GATES, "DRAWorkloadResourceClaims")
"""The scheduler and the controllers follow these gates, because they use PodGroups whenever those are served."""
POD_GROUP_API_VERSION: Final = "scheduling.k8s.io/v1beta1"
UPSTREAM_WATCH_COMPRESSION: Final = "WatchListCompression=true"
"""Among the enabled features only if the user has turned on that gate by name."""
_HARMLESS_GATES: Final = (
    *(
        "*Cache*",
        "*FIFO",
        "*Informer*",
        "*Logging*",
        "*Tracing",
        "Clients*",
        "Scheduler*",
        "Streaming*",
        "Win*",
    ),
    *(
        "APIServingWithRoutine",
        "ConcurrentWatchObjectDecode",
        "CRIListStreaming",
        "EtcdRangeStream",
        "*PLEG*",
    ),
    *(
        "HPAOptimizedSelectorStore",
        "*FastPath",
        "NFTablesNetlink",
        "OpportunisticBatching",
        "Reload*",
        "Rotate*",
    ),
    *(
        "SizeBasedListCostEstimate",
        "StaleController*",
        "StorageNamespaceIndex",
        "SystemdWatchdog",
        "WatchListClient",
    ),
    *("CloudController*", "CPUManager*", "TopologyManager*", "KubeletInUserNamespace", "NodeSwap"),
)
"""Patterns of the gates without effect that change only how a component works inside, or how it uses its machine."""
_STAGE_SWITCHES: Final = frozendict({"AllAlpha": "alpha", "AllBeta": "beta"})
"""These gates switch all alpha or all beta gates at once. A gate's own setting takes precedence."""
_DEPENDENCIES: Final = frozendict(
    {
        "CompositePodGroup": ("GenericWorkload", "TopologyAwareWorkloadScheduling"),
        "DRADeviceCompatibilityGroups": ("DRAPartitionableDevices",),
        "DRAWorkloadResourceClaims": ("GenericWorkload",),
        "GangScheduling": ("GenericWorkload",),
        "InPlacePodVerticalScalingMemoryBackedVolumes": ("NodeDeclaredFeatures",),
        "PodGroupPreemptionPolicy": ("GenericWorkload",),
        "TopologyAwareWorkloadScheduling": ("GenericWorkload",),
        "WorkloadAwarePreemption": ("GangScheduling",),
        "WorkloadWithJob": ("GenericWorkload",),
    }
)
"""Maps a feature gate to the gates that it requires. Upstream has more such dependencies."""


class FeatureSpec(Struct, frozen=True):
    name: str
    history: tuple[str, ...]
    effect: str
    """How this server supports the feature:
    - ``release``: the entry stands for a Kubernetes release, such as 1.35, instead of a feature gate.
    - ``api``: the gate can be turned on and off.
    - ``partial``: like ``api``, but upstream's scheduler, controllers or kubelet read the gate too. Ours don't.
    - ``none``: the gate has no effect that API clients can see.
    - ``locked``: the gate can't be changed.
    """
    fields: tuple[str, ...] = ()
    """The API fields that depend on this feature, such as ``core/v1.PodSpec.hostnameOverride``."""
    resources: tuple[str, ...] = ()
    """The resources and subresources that depend on this feature, named as in ``--runtime-config``."""
    plugins: tuple[str, ...] = ()

    def state_in_version(self, version: str) -> str:
        return self.history[KUBERNETES_VERSIONS.index(version)].partition(":")[0]

    def stage_in_version(self, version: str) -> str:
        return self.history[KUBERNETES_VERSIONS.index(version)].partition(":")[2]

    def is_enabled_by_default(self, version: str) -> bool:
        """Returns whether the feature is enabled by default in a version. A removed gate keeps its last value."""
        known = self.history[: KUBERNETES_VERSIONS.index(version) + 1]
        return [each for each in known if each != "gone"][-1].startswith("on")


def _read_release_table() -> Iterator[FeatureSpec]:
    for line in Path(__file__).with_name("releases.tsv").read_text(encoding="utf-8").splitlines()[1:]:
        name, *cells = line.split("\t")
        effect, *lists = cells[len(KUBERNETES_VERSIONS) :]
        yield FeatureSpec(
            name, tuple(cells[: len(KUBERNETES_VERSIONS)]), effect, *(tuple(each.split()) for each in lists)
        )


FEATURE_SPECS: Final = {change.name: change for change in _read_release_table()}


class EnabledFeatureGates(frozenset[str]):
    """The names of the enabled feature gates. The set also contains the server's Kubernetes version and all
    earlier ones, so that a version can be tested like a gate.
    """

    __slots__ = ()

    @property
    def version(self) -> str:
        return max(self.intersection(KUBERNETES_VERSIONS), default=KUBERNETES_VERSIONS[0])

    @property
    def minor(self) -> int:
        return int(self.version.partition(".")[2])

    @property
    def git_version(self) -> str:
        return f"v{self.version}.0"

    def disabled_features(self) -> list[FeatureSpec]:
        return [change for name, change in FEATURE_SPECS.items() if name not in self]


@cache
def _default_features(version: str) -> EnabledFeatureGates:
    return EnabledFeatureGates(
        name for name, change in FEATURE_SPECS.items() if change.is_enabled_by_default(version)
    )


LATEST: Final = _default_features(KUBERNETES_VERSIONS[-1])


def resolve_features(
    version: str | None,
    gates: Mapping[str, bool] | None = None,
    runtime_config: Mapping[str, bool] | None = None,
) -> EnabledFeatureGates:
    """Returns the enabled feature gates for a Kubernetes version such as ``1.34`` (None means the latest).
    Raises ValueError for an unsupported setting in ``gates``.
    """
    defaults, chosen = _default_features(version or LATEST.version), dict(gates or {})
    stages = {stage: chosen.pop(name) for name, stage in _STAGE_SWITCHES.items() if name in chosen}
    for name, is_on in chosen.items():
        _validate_gate_setting(name, defaults.version, is_on=is_on)
    if defaults is LATEST:
        chosen |= _pod_group_gates(chosen, runtime_config or {})
    if stages:
        for name, gate in FEATURE_SPECS.items():
            if (stage := gate.stage_in_version(defaults.version)) in stages:
                chosen.setdefault(name, stages[stage])
    found = (
        EnabledFeatureGates(name for name in FEATURE_SPECS if chosen.get(name, name in defaults))
        if chosen
        else defaults
    )
    if gates and gates.get("WatchListCompression"):
        found = EnabledFeatureGates({*found, UPSTREAM_WATCH_COMPRESSION})
    if "AuthorizeNodeWithSelectors" in found and "AuthorizeWithSelectors" not in found:
        raise ValueError(
            "AuthorizeNodeWithSelectors feature requires AuthorizeWithSelectors feature to be enabled"
        )
    for name, is_on in (runtime_config or {}).items():
        if is_on and any(name in change.resources for change in found.disabled_features()):
            raise ValueError(f"Kubernetes {found.version} does not serve {name} with these feature gates")
    for name, needed in _DEPENDENCIES.items():
        if name in found and (missing := " ".join(each for each in needed if each not in found)):
            raise ValueError(f"{name} is enabled, but depends on features that are disabled: [{missing}]")
    return defaults if found == defaults else found


def require_followed_gates(version: str, gates: Mapping[str, bool]) -> None:
    """Raises ValueError if one of the valid ``gates`` asks for a behaviour of a whole cluster that clients could
    notice, and that this one lacks.
    """
    defaults, features = _default_features(version), resolve_features(version, gates)
    for name in sorted(defaults ^ features):
        is_on = name in features
        if name in FEATURE_SPECS and not _is_gate_followed(name, version, is_on=is_on):
            raise ValueError(
                f"the feature gate {name} can't be turned {'on' if is_on else 'off'}, because the components here don't follow it. "
                "Leave it out, or run only the API server, as kube envtest does"
            )


def _is_gate_followed(name: str, version: str, *, is_on: bool) -> bool:
    gate = FEATURE_SPECS[name]
    if gate.effect == "none":
        return is_on == (name in LATEST) or is_harmless_gate(name)
    if gate.effect != "partial" or is_on == (name in LATEST):
        return True
    # No component can act on a field that the API server drops.
    is_dropped = not is_on and bool(gate.fields)
    return is_dropped or (version == LATEST.version and name in _POD_GROUP_GATES)


def is_harmless_gate(name: str) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in _HARMLESS_GATES)


def list_ineffective_gates(version: str, gates: Mapping[str, bool]) -> Iterator[str]:
    """Yields a warning for each of the valid ``gates`` that the API server does not follow."""
    for name, is_on in gates.items():
        if name in _STAGE_SWITCHES:
            yield f"the feature gate {name} sets only the gates that have an effect, and only in the API server"
            continue
        gate, is_latest = FEATURE_SPECS[name], is_on == (name in LATEST)
        if gate.effect == "none" and not (is_latest and is_on == gate.is_enabled_by_default(version)):
            yield f"the feature gate {name} has no effect here"


def _pod_group_gates(chosen: Mapping[str, bool], runtime_config: Mapping[str, bool]) -> dict[str, bool]:
    """Returns the feature gate settings implied by enabling or disabling PodGroups."""
    settings = {chosen[name] for name in GANG_SCHEDULING_GATES if name in chosen}
    if POD_GROUP_API_VERSION in runtime_config:
        settings.add(runtime_config[POD_GROUP_API_VERSION])
    elif not settings and runtime_config.get("api/beta", runtime_config.get("api/all", False)):
        settings.add(True)
    if len(settings) > 1:
        raise ValueError(
            f"{' and '.join(GANG_SCHEDULING_GATES)} must agree with each other, and with {POD_GROUP_API_VERSION} in the runtime config"
        )
    gates = {name: is_on for is_on in settings for name in GANG_SCHEDULING_GATES}
    # Enabling PodGroups through the runtime config alone also enables their ResourceClaims.
    if True in settings and chosen.keys().isdisjoint(_POD_GROUP_GATES):
        gates["DRAWorkloadResourceClaims"] = True
    return gates


def _validate_gate_setting(name: str, version: str, *, is_on: bool) -> None:
    gate = FEATURE_SPECS.get(name)
    if gate is None or gate.effect == "release":
        raise ValueError(f"there is no gate {name} here{format_suggestion(name, FEATURE_SPECS)}")
    state = gate.state_in_version(version)
    if state in ("-", "gone"):
        having = [each for each in KUBERNETES_VERSIONS if gate.state_in_version(each) not in ("-", "gone")]
        raise ValueError(f"Kubernetes {version} has no gate {name}: it exists in {', '.join(having)}")
    if state.endswith("!") and is_on != gate.is_enabled_by_default(version):
        raise ValueError(
            f"cannot set feature gate {name} to {str(is_on).lower()}, feature is locked to {str(not is_on).lower()}"
        )


@memoize(16)
def fields_added_after_version(version: str) -> frozenset[str]:
    """Returns the API fields that were introduced after this version."""
    return frozenset(
        name
        for change in FEATURE_SPECS.values()
        if change.state_in_version(version) == "-"
        for name in change.fields
    )


_CEL_FUNCTIONS: Final = frozendict(
    {
        "AuthorizeWithSelectors": ("fieldSelector", "labelSelector"),
        # Kubernetes allows a function one release after adding it.
        "1.34": ("isSemver", "semver"),
        "1.35": ("@sortByAssociatedKeys", "distinct", "flatten", "lists.range", "reverse", "slice", "sort"),
    }
)
"""The CEL functions that new expressions may use only with a given feature gate, or from a given release on.
"""


def unavailable_cel_functions(features: EnabledFeatureGates) -> tuple[str, ...]:
    return tuple(
        name for release, names in _CEL_FUNCTIONS.items() if release not in features for name in names
    )
