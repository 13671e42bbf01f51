"""The table of the kinds and fields whose effect stays inside a run. Does no I/O.

Whatever the table does not list counts as harmful, so a new kind or field is refused until it is added here.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any, Final, TypeAlias

EFFECTS: Final = ("cloud", "cluster", "disks", "neighbors", "nodes", "permissions", "scheduling", "traffic")
"""The values of --allow."""


@dataclass(frozen=True)
class Harm:
    effect: str
    text: str
    harmless_values: tuple[str, ...] = ()

    def unless(self, values: str) -> Harm:
        return Harm(self.effect, self.text, tuple(values.split()))


Rule: TypeAlias = "Harm | Mapping[str, Rule] | None"
"""None means harmless. A mapping has a rule for each field or pattern, and applies to each item of a list."""

UNKNOWN: Final = Harm("cluster", "is not known to affect only the run")
DISK: Final = Harm("disks", "can refer to storage that others use, which the run could overwrite or erase")
NEIGHBORS: Final = Harm("neighbors", "can act on other objects in the namespace")
_NODE: Final = Harm("nodes", "gives pods access to their node, which other pods share")
_HOST_NAME: Final = Harm("traffic", "can take over a host name or an address, and its traffic")
_LOAD_BALANCER: Final = Harm(
    "cloud", "orders a load balancer for each copy, which may be public and cost money"
)
_DEFAULT: Final = Harm("cluster", "changes a default for all namespaces")
_REPELS: Final = Harm("scheduling", "keeps the pods of other namespaces off nodes")


def _each(names: str, rule: Rule = None) -> dict[str, Rule]:
    return dict.fromkeys(names.split(), rule)


def _all_but(**rules: Rule) -> dict[str, Rule]:
    return {**rules, "*": None}


_METADATA: Final = _all_but(
    annotations={"external-dns.*": _HOST_NAME, "*/is-default-class": _DEFAULT.unless("false"), "*": None}
)
_SECURITY_CONTEXT: Final[Rule] = {
    **_each("runAsUser runAsGroup runAsNonRoot readOnlyRootFilesystem allowPrivilegeEscalation sysctls"),
    **_each("fsGroup fsGroupChangePolicy supplementalGroups supplementalGroupsPolicy seLinuxChangePolicy"),
    **_each("seccompProfile appArmorProfile", _all_but(type=_NODE.unless("RuntimeDefault Localhost"))),
    "privileged": _NODE,
    "procMount": _NODE.unless("Default"),
    "seLinuxOptions": {"level": None, "*": _NODE},
    "windowsOptions": _all_but(hostProcess=_NODE),
    "capabilities": _all_but(
        add=_NODE.unless(  # those of the baseline Pod Security Standard
            "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE SETFCAP SETGID SETPCAP "
            "SETUID SYS_CHROOT"
        )
    ),
}
_CONTAINER: Final[Rule] = {
    **_each("name image imagePullPolicy command args workingDir env envFrom resources resizePolicy"),
    **_each("restartPolicy restartPolicyRules volumeMounts volumeDevices stdin stdinOnce tty lifecycle"),
    **_each("livenessProbe readinessProbe startupProbe terminationMessagePath terminationMessagePolicy"),
    "ports": _all_but(hostPort=Harm("nodes", "takes a port of the node, and its traffic")),
    "securityContext": _SECURITY_CONTEXT,
}
_PVC: Final = _all_but(
    spec={
        **_each("accessModes resources storageClassName volumeMode volumeAttributesClassName"),
        **_each("dataSource dataSourceRef"),
        **_each("volumeName selector", DISK),
    }
)
_POD_SPEC: Final[Rule] = {
    **_each("restartPolicy terminationGracePeriodSeconds activeDeadlineSeconds readinessGates os hostUsers"),
    **_each("serviceAccount serviceAccountName automountServiceAccountToken imagePullSecrets"),
    **_each("dnsPolicy dnsConfig hostname hostnameOverride subdomain setHostnameAsFQDN hostAliases"),
    **_each("nodeName nodeSelector tolerations topologySpreadConstraints schedulerName schedulingGates"),
    **_each("schedulingGroup preemptionPolicy runtimeClassName overhead resources resourceClaims"),
    **_each("enableServiceLinks shareProcessNamespace evictionResponders"),
    **_each("containers initContainers ephemeralContainers", _CONTAINER),
    **_each("hostNetwork hostPID hostIPC", _NODE),
    **_each("priority priorityClassName"),  # they are compared with the cluster's other priorities
    "securityContext": _SECURITY_CONTEXT,
    "affinity": _all_but(
        podAntiAffinity=_all_but(
            requiredDuringSchedulingIgnoredDuringExecution=_all_but(
                namespaces=_REPELS, namespaceSelector=_REPELS
            )
        )
    ),
    "volumes": {
        **_each("name emptyDir configMap secret downwardAPI projected image persistentVolumeClaim"),
        "ephemeral": {"volumeClaimTemplate": _PVC},
        "*": DISK,
    },
}
_POD: Final = _all_but(metadata=_METADATA, spec=_POD_SPEC)
_WORKLOAD: Final = _all_but(spec=_all_but(template=_POD, volumeClaimTemplates=_PVC))
_SERVICE_SPEC: Final[Rule] = {
    **_each("ports selector clusterIP clusterIPs ipFamilies ipFamilyPolicy externalName healthCheckNodePort"),
    **_each("sessionAffinity sessionAffinityConfig publishNotReadyAddresses trafficDistribution"),
    **_each("internalTrafficPolicy externalTrafficPolicy"),
    **_each("allocateLoadBalancerNodePorts loadBalancerClass loadBalancerSourceRanges"),
    **_each("externalIPs loadBalancerIP", _HOST_NAME),
    "type": _LOAD_BALANCER.unless("ClusterIP NodePort ExternalName"),
}
_DEVICE_CLAIM: Final = _all_but(
    spec=_all_but(devices=_all_but(requests=_all_but(adminAccess=_NODE, exactly=_all_but(adminAccess=_NODE))))
)
ADMISSION_KINDS: Final = tuple(
    phase + kind
    for phase in ("Mutating", "Validating")
    for kind in ("WebhookConfiguration", "AdmissionPolicy", "AdmissionPolicyBinding")
)
CONFINED_KINDS: Final = (*ADMISSION_KINDS, "ClusterRole")
"""These are harmless only after ``confine``."""
KINDS: Final[Mapping[str, Rule]] = frozendict(
    {
        **dict.fromkeys(CONFINED_KINDS),
        **_each(
            "Namespace ServiceAccount Role Lease Event PodTemplate CustomResourceDefinition RuntimeClass"
        ),
        **_each("HorizontalPodAutoscaler PodDisruptionBudget NetworkPolicy VolumeAttributesClass"),
        **_each("LimitRange ResourceQuota RoleBinding Endpoints EndpointSlice ControllerRevision", NEIGHBORS),
        **_each("Deployment ReplicaSet ReplicationController StatefulSet DaemonSet Job", _WORKLOAD),
        **_each(
            "ConfigMap Secret",
            _all_but(
                metadata=_all_but(
                    annotations=_each(
                        "replicator.* reflector.* kubed.*",
                        Harm("cluster", "has it copied to other namespaces"),
                    )
                    | {"*": None}
                )
            ),
        ),
        "Pod": _POD,
        "CronJob": _all_but(spec=_all_but(jobTemplate=_WORKLOAD)),
        "Service": _all_but(metadata=_METADATA, spec=_SERVICE_SPEC),
        "PersistentVolumeClaim": _PVC,
        "ResourceClaim": _DEVICE_CLAIM,
        "ResourceClaimTemplate": _all_but(spec=_DEVICE_CLAIM),
        "IngressClass": _all_but(metadata=_METADATA),
        "StorageClass": _all_but(metadata=_METADATA, parameters=DISK),
        "PriorityClass": _all_but(globalDefault=_DEFAULT),
        "ClusterRoleBinding": Harm(
            "permissions", "grants rights in all namespaces, so a copy can act on other people's objects"
        ),
        "APIService": Harm(
            "cluster", "breaks discovery and the deletion of namespaces while its server is down"
        ),
        **_each("PersistentVolume VolumeAttachment CSIDriver CSINode", DISK),
        **_each("Ingress IPAddress ServiceCIDR", _HOST_NAME),
        **_each(
            "Node CSIStorageCapacity DeviceClass DeviceTaintRule ResourceSlice",
            Harm("scheduling", "changes where other people's pods can run"),
        ),
        **_each(
            "CertificateSigningRequest PodCertificateRequest ClusterTrustBundle",
            Harm("permissions", "creates credentials or trust that apply outside the run"),
        ),
        **_each(
            "FlowSchema PriorityLevelConfiguration",
            Harm("cluster", "changes how everyone's requests are throttled"),
        ),
        "StorageVersionMigration": Harm("cluster", "rewrites objects in all namespaces"),
    }
)
ROUTE_KINDS: Final = tuple(
    _each("HTTPRoute GRPCRoute TLSRoute TCPRoute UDPRoute Route IngressRoute VirtualService")
)
CUSTOM_KINDS: Final[Mapping[str, Rule]] = frozendict(
    {
        "Gateway": _LOAD_BALANCER,
        **dict.fromkeys(ROUTE_KINDS, _HOST_NAME),
    }
)
"""The custom resources that are known to do harm. The effect of all others is unknown, and is reported as such."""


def find_harms(value: Any, rule: Rule, path: str = "") -> Iterator[tuple[str, Harm]]:
    """Yields the harmful fields of an object or a patch. An empty path stands for the whole object."""
    if rule is None or value in (None, False, ""):
        return
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield from find_harms(item, rule, f"{path}[{index}]")
    elif isinstance(rule, Harm):
        if value not in rule.harmless_values:
            yield path.removeprefix("."), rule
    elif isinstance(value, dict):
        for key, item in value.items():
            if not key.startswith("$"):  # a directive of a strategic merge patch
                inner = next((rule[pattern] for pattern in rule if fnmatchcase(key, pattern)), UNKNOWN)
                yield from find_harms(item, inner, f"{path}.{key}")


def describe_refusal(harms: Iterable[tuple[str, Harm]], allowed: Iterable[str]) -> str:
    """``harms`` pairs each harm with its object and field. Returns an empty string if all are allowed."""
    effects = set(allowed)
    refused = [(subject, harm) for subject, harm in dict.fromkeys(harms) if harm.effect not in effects]
    if not refused:
        return ""
    effects.update(harm.effect for _, harm in refused)
    lines = "".join(f"  {subject} {harm.text} (--allow {harm.effect})\n" for subject, harm in refused)
    return (
        f"nothing was created, because the run could affect others on this cluster:\n{lines}"
        f"Remove these, run without --kubeconfig, or accept the risk with --allow {','.join(sorted(effects))}"
    )


def confine(tree: dict[str, Any], labels: Mapping[str, str], run: str) -> None:
    """Limits an object of ``CONFINED_KINDS`` to the objects that have these labels."""
    kind = tree["kind"]
    if kind == "ClusterRole":
        # Any label can aggregate a role into other people's roles, so the run gets its own label keys.
        tree["metadata"]["labels"] = _prefix_keys(tree["metadata"].get("labels") or {}, run)
        selectors = (tree.get("aggregationRule") or {}).get("clusterRoleSelectors") or []
        selectors += [
            {"matchLabels": _prefix_keys(each["matchLabels"], run)}
            for each in selectors
            if each.get("matchLabels")
        ]
        return
    if kind.endswith("WebhookConfiguration"):
        matchers = tree.get("webhooks") or []
    else:
        matchers = [
            ensure_map(tree, "spec", "matchResources" if kind.endswith("Binding") else "matchConstraints")
        ]
    # A namespaceSelector would not do, because it matches every cluster-scoped object.
    for each in matchers:
        ensure_map(each, "objectSelector", "matchLabels").update(labels)


def _prefix_keys(labels: Mapping[str, str], prefix: str) -> dict[str, str]:
    return {f"{prefix}{'.' if '/' in key else '/'}{key}": value for key, value in labels.items()}


def ensure_map(tree: dict[str, Any], *path: str) -> dict[str, Any]:
    """Returns the map at the path, and creates it if it is missing or null."""
    for key in path:
        tree[key] = tree.get(key) or {}
        tree = tree[key]
    return tree
