"""Requests whose response depends on a feature gate, and what it contains with the gate on and off.

The expectations come from the source of each release. Those for 1.33 and 1.34 are also checked against a real
kube-apiserver, in tests/compatibility/test_gates_beside_kubernetes.py.
"""

import json
from typing import Any, NamedTuple

import yaml

from tests.compatibility.rest import JSON, MERGE_PATCH, Reply, Rest

PODS = "/api/v1/namespaces/default/pods"
SETS = "/apis/apps/v1/namespaces/default/statefulsets"
JOBS = "/apis/batch/v1/namespaces/default/jobs"
CRON_JOBS = "/apis/batch/v1/namespaces/default/cronjobs"
CIDRS = "/apis/networking.k8s.io/v1/servicecidrs"
CLAIMS = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"
SLICES = "/apis/resource.k8s.io/v1/resourceslices"
GROUPS = "/apis/scheduling.k8s.io/v1beta1/namespaces/default/podgroups"
WORKLOADS = "/apis/scheduling.k8s.io/v1beta1/namespaces/default/workloads"
POLICIES = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies"
PVCS = "/api/v1/namespaces/default/persistentvolumeclaims"
PVS = "/api/v1/persistentvolumes"
SERVICES = "/api/v1/namespaces/default/services"
ACCOUNTS = "/api/v1/namespaces/default/serviceaccounts"
ROLES = "/apis/rbac.authorization.k8s.io/v1"


class Step(NamedTuple):
    """``body`` is YAML. ``NAME`` in it and in the path becomes a name that is unique to the case."""

    method: str
    path: str
    body: str
    user: str = ""


class Case(NamedTuple):
    """``on`` and ``off`` are each found in the last response with that position of the gate, and only then.
    A list has several such strings. None stands for any successful response.
    """

    steps: list[Step]
    on: str | list[str] | None
    off: str | list[str] | None = None


class Gate(NamedTuple):
    version: str
    cases: list[Case]
    needs: tuple[str, ...] = ()


def post(path: str, body: str) -> Step:
    return Step("POST", path, body)


def patch(path: str, body: str, subresource: str = "", user: str = "") -> Step:
    return Step("PATCH", f"{path}/NAME{subresource}", body, user)


def pod(spec: str = "", container: str = "", path: str = PODS) -> Step:
    return post(path, f"spec: {{containers: [{{name: a, image: a, {container}}}], {spec}}}")


def stateful_set(strategy: str) -> Step:
    template = "{metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: a}]}}"
    return post(
        SETS,
        f"spec: {{selector: {{matchLabels: {{a: b}}}}, template: {template}, updateStrategy: {strategy}}}",
    )


def job_spec(scheduling: str) -> str:
    template = "{spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}"
    return f"spec: {{parallelism: 2, template: {template}, scheduling: {scheduling}}}"


def job(scheduling: str) -> Step:
    return post(JOBS, job_spec(scheduling))


def resource_slice(device: str) -> Step:
    pool = "{name: a, resourceSliceCount: 1}"
    return post(SLICES, f"spec: {{driver: a.b, nodeName: a, pool: {pool}, devices: [{{name: a, {device}}}]}}")


def shared_device(policy: str) -> Step:
    return resource_slice(
        f"allowMultipleAllocations: true, capacity: {{a: {{value: 9, requestPolicy: {policy}}}}}"
    )


def consumer(groups: str) -> Step:
    return resource_slice(
        f"consumesCounters: [{{counterSet: a, counters: {{a: {{value: 1}}}}, compatibilityGroups: {groups}}}]"
    )


def derived(expression: str, requests: str = "[]") -> Step:
    exactly = f"{{deviceClassName: a, derivedAttributes: [{{name: a.b/c, expression: '{expression}'}}]}}"
    both = f"[{{name: a, exactly: {exactly}}}, {{name: b, exactly: {{deviceClassName: a}}}}]"
    return post(
        CLAIMS,
        f"spec: {{devices: {{requests: {both}, constraints: [{{matchAttribute: a.b/c, requests: {requests}}}]}}}}",
    )


def group(spec: str) -> Step:
    return post(GROUPS, f"spec: {{{BASIC}, {spec}}}")


def template(name: str, more: str = "") -> str:
    return f"{{name: {name}, {BASIC}, {more}}}"


def nested(names: str, leaf: str = "", more: str = "") -> str:
    """Returns a chain of composite templates, one for each letter, above a PodGroup template."""
    if not names:
        return f"podGroupTemplates: [{template('leaf', leaf)}]"
    return f"compositePodGroupTemplates: [{template(names[0], f'{nested(names[1:], leaf)}, {more}')}]"


def workload(spec: str) -> Step:
    return post(WORKLOADS, f"spec: {{{spec}}}")


def memory_volume(limit: str = "1Gi", medium: str = "Memory", name: str = "v") -> str:
    return f"volumes: [{{name: {name}, emptyDir: {{medium: '{medium}', sizeLimit: {limit}}}}}]"


def resize(spec: str) -> Step:
    return patch(PODS, f"spec: {{{spec}}}", "/resize")


def responders(each: str) -> Step:
    return pod(f"evictionResponders: [{each}]")


def autoscaler(least: int) -> Step:
    spec = f"spec: {{scaleTargetRef: {{apiVersion: apps/v1, kind: Deployment, name: a}}, minReplicas: {least}, maxReplicas: 2}}"
    return post("/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers", spec)


def on_node(name: str) -> str:
    return f"nodeAffinity: {{required: {{nodeSelectorTerms: [{{matchExpressions: [{{key: a, operator: In, values: [{name}]}}]}}]}}}}"


COST = "controller.kubernetes.io/pod-deletion-cost"
STORAGE = "accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}"
LOCAL = "accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, local: {path: /a}"
RESIZED = "resources: {limits: {cpu: 2, memory: 1Gi}, requests: {cpu: 2, memory: 1Gi}}"
SPREAD = "topologySpreadConstraints: [{maxSkew: 1, topologyKey: a, whenUnsatisfiable: DoNotSchedule, labelSelector: {}, matchLabelKeys: [a]}]"
SUSPENDED = post(
    JOBS, "spec: {suspend: true, template: {spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}}"
)
WAS_STARTED = "status: {startTime: '2020-01-01T00:00:00Z', conditions: [{type: Suspended, status: 'True'}]}"
BASIC = "schedulingPolicy: {basic: {}}"
GANGS = ("GenericWorkload",)
COMPOSITES = (*GANGS, "TopologyAwareWorkloadScheduling")
LIMITED = "resources: {limits: {cpu: 1, memory: 1Gi}}"
READY = "status: {conditions: [{type: Ready, status: 'False', reason: Mine, message: a, lastTransitionTime: '2020-01-01T00:00:00Z'}]}"
RESTRICTED = post(
    "/api/v1/namespaces", "metadata: {name: NAME, labels: {pod-security.kubernetes.io/enforce: restricted}}"
)
HARDENED = (
    "allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, seccompProfile: {type: RuntimeDefault}"
)
STATUS_WRITER = [
    post(
        f"{ROLES}/clusterroles",
        "rules: [{apiGroups: [resource.k8s.io], resources: [resourceclaims/status], verbs: [patch]}]",
    ),
    post(
        f"{ROLES}/clusterrolebindings",
        "{roleRef: {kind: ClusterRole, name: NAME}, subjects: [{kind: User, name: writer}]}",
    ),
]
TOPOLOGY = "schedulingConstraints: {topology: [{key: rack}]}"
SHARED_CLAIM = "resourceClaims: [{name: a, resourceClaimName: a}]"
NO_TEMPLATES = "must specify one of: `podGroupTemplates`"
GANG = "{schedulingPolicy: {gang: {minCount: 2}}}"

GATES = {
    "GitRepoVolumeDriver": Gate("1.34", [
        Case([pod("volumes: [{name: a, gitRepo: {repository: a}}]")], 'deprecated in v1.11"', "disabled by default"),
    ]),
    "PodLifecycleSleepActionAllowZero": Gate("1.33", [
        Case([pod(container="lifecycle: {preStop: {sleep: {seconds: 0}}}")], None, "for zero sleep"),
        Case([pod(container="lifecycle: {preStop: {sleep: {seconds: 31}}}")], "non-negative", "greater than 0"),
    ]),
    "ProcMountType": Gate("1.34", [
        Case([pod("hostUsers: false", "securityContext: {procMount: Unmasked}")], '"procMount":"Unmasked"', '"procMount":"Default"'),
        Case([pod(container="securityContext: {procMount: Other}")], "Unsupported value", '"procMount":"Default"'),
    ]),
    "RelaxedDNSSearchValidation": Gate("1.33", [
        Case([pod("dnsConfig: {searches: [a_b.c, ., a.b.]}")], None, ["searches[0]", "searches[1]"]),
    ]),
    "RelaxedEnvironmentVariableValidation": Gate("1.33", [
        Case([pod(container="env: [{name: 1a}, {name: ..a}]")], None, ["must not start with a digit", "must not start with '..'"]),
        Case([pod(container="envFrom: [{prefix: 'a b', secretRef: {name: a}}]")], None, "envFrom[0].prefix"),
    ]),
    "UserNamespacesPodSecurityStandards": Gate("1.34", [
        Case(
            [RESTRICTED, pod("hostUsers: false", f"securityContext: {{{HARDENED}, runAsUser: 0, procMount: Unmasked}}", "/api/v1/namespaces/NAME/pods")],
            None, ["runAsNonRoot != true", "runAsUser=0", "procMount ("],
        ),
    ]),
    "ServiceCIDRStatusFieldWiping": Gate("1.37", [
        Case([post(CIDRS, f"{{spec: {{cidrs: [10.1.0.0/24]}}, {READY}}}")], None, ['"reason":"Mine"', '"f:status"']),
        Case([post(CIDRS, "spec: {cidrs: [10.2.0.0/24]}"), patch(CIDRS, READY)], None, ['"reason":"Mine"', '"f:status"']),
    ]),
    "PodLevelResourcesFixDefaulting": Gate("1.37", [
        Case([pod("resources: {requests: {cpu: 2}}", LIMITED)], '"limits":{"cpu":"2","memory":"1Gi"}', '"resources":{"requests":{"cpu":"2"}}'),
        Case([pod("resources: {limits: {cpu: 2}}")], None, '"f:requests"'),
        Case([pod("resources: {limits: {cpu: 2}}"), patch(PODS, "spec: {resources: null}")], None, "may not change fields"),
        Case([pod("resources: {limits: {cpu: 2}}"), resize("resources: null")], None, "cannot be removed"),
        Case([pod("resources: {limits: {cpu: 2}}"), patch(PODS, "spec: {resources: {requests: null}}")], "may not change fields"),
    ]),
    "PodLevelResourcesFixKubeletQOSClass": Gate("1.37", [
        Case([pod("resources: {}", LIMITED)], "Guaranteed", "BestEffort"),
        Case([pod("resources: {}", LIMITED), resize("containers: [{name: a, image: a, resources: {requests: {cpu: 1, memory: 1Gi}, limits: {cpu: 2, memory: 1Gi}}}]")], "QOS Class may not change"),
    ]),
    "InPlacePodVerticalScalingMemoryBackedVolumes": Gate("1.37", [
        Case([pod(memory_volume()), resize(memory_volume("2Gi"))], '"sizeLimit":"2Gi"', '"sizeLimit":"1Gi"'),
        Case([pod(memory_volume()), resize(memory_volume("null"))], "adding or removing sizeLimit"),
        Case([pod(memory_volume()), resize(memory_volume(name="w"))], "renamed or reordered"),
        Case([pod(memory_volume()), resize(memory_volume(medium=""))], "only sizeLimit"),
        Case([pod(memory_volume()), resize("volumes: null")], "added or removed"),
        Case([pod(memory_volume(medium="")), resize(memory_volume("2Gi", ""))], "only mutable for memory-backed"),
        Case([post("/api/v1/nodes", "{}"), pod(f"nodeName: NAME, {memory_volume()}"), resize(memory_volume("2Gi"))], "not available on node"),
    ]),
    "EvictionRequestAPI": Gate("1.37", [
        Case([responders("{name: a.b/c, priority: 1000}")], '"evictionResponders":['),
        Case([responders("{name: a, priority: 999}")], ["must include a prefix", "0-999 are reserved"]),
        Case([responders("{name: k8s.io/a, priority: 100001}")], ["*.kubernetes.io are reserved", "equal to 100000"]),
        Case([responders("{name: a.b/c}, {name: a.b/c, priority: -1}")], ["Duplicate", "priority: Required", "equal to 0"]),
        Case([pod("evictionResponders: [{name: a.b/c, priority: 1000}], schedulingGroup: {podGroupName: a}")], "may not be set when"),
    ], GANGS),
    "StatefulSetRecreateStrategy": Gate("1.37", [
        Case([stateful_set("{type: Recreate}")], None, "'RollingUpdate' or 'OnDelete'"),
        Case([stateful_set("{type: Recreate, rollingUpdate: {}}")], "only allowed for", "'RollingUpdate' or 'OnDelete'"),
        Case([stateful_set("{type: Other}")], "or 'Recreate'", "'RollingUpdate' or 'OnDelete'"),
    ]),
    "DRAFractionalCapacityRange": Gate("1.37", [
        Case([shared_device("{default: 100m, validValues: [100m, 200m]}")], None, 'Duplicate value: "1"'),
        Case([shared_device("{default: 300m, validRange: {min: 0, step: 200m}}")], "not a multiple"),
        Case([shared_device("{default: 1u, validRange: {min: 0}}")], "milli value"),
    ]),
    "DRAResourceClaimGranularStatusAuthorization": Gate("1.37", [
        Case([*STATUS_WRITER, post(CLAIMS, "spec: {}"), patch(CLAIMS, "status: {allocation: {}}", "/status", "writer")], "resourceclaims/binding"),
    ]),
    "DRADeviceCompatibilityGroups": Gate("1.37", [
        Case([consumer("[a, b]")], '"compatibilityGroups":["a","b"]'),
        Case([consumer("[A, A]")], ["compatibilityGroups[0]: Invalid", "compatibilityGroups[1]: Duplicate"]),
        Case([consumer("[a, b, c]")], "at most 2 items"),
    ]),
    "DRADerivedAttributes": Gate("1.37", [
        Case([derived("device.driver")], '"derivedAttributes":['),
        Case([derived("device.driver", "[a]")], '"derivedAttributes":['),
        Case([derived("device.driver", "[b]")], "must be referenced"),
        Case([derived("[1]")], "semver), not list(int)"),
        Case([derived("")], "expression: Required"),
    ]),
    "DRAWorkloadResourceClaims": Gate("1.37", [
        Case([group(SHARED_CLAIM)], '"resourceClaims":['),
        Case([workload(nested("", SHARED_CLAIM))], '"resourceClaims":['),
        Case([workload(nested("abc", SHARED_CLAIM))], '"resourceClaims":['),
        Case([group(SHARED_CLAIM), patch(GROUPS, "status: {resourceClaimStatuses: [{name: a}]}", "/status")], '"resourceClaimStatuses":['),
    ], (*COMPOSITES, "CompositePodGroup")),
    "TopologyAwareWorkloadScheduling": Gate("1.37", [
        Case([group(TOPOLOGY)], '"key":"rack"'),
        Case([workload(nested("", TOPOLOGY))], '"key":"rack"'),
        Case([group("schedulingConstraints: {topology: [{key: '-'}, {}]}")], ["at most 1 item", "[0].key: Invalid", "[1].key: Required"]),
        Case([group(""), patch(GROUPS, f"spec: {{{TOPOLOGY}}}")], "immutable"),
    ], GANGS),
    "PodGroupPreemptionPolicy": Gate("1.37", [
        Case([group("")], '"preemptionPolicy":"PreemptLowerPriority"'),
        Case([group("preemptionPolicy: Never")], "computed PreemptLowerPriority"),
        Case([post("/apis/scheduling.k8s.io/v1/priorityclasses", "preemptionPolicy: Never"), group("priorityClassName: NAME")], "computed Never"),
        Case([workload(nested("", "preemptionPolicy: Other"))], "Unsupported value"),
        Case([group(""), patch(GROUPS, "spec: {preemptionPolicy: Never}")], "immutable"),
    ], GANGS),
    "CompositePodGroup": Gate("1.37", [
        Case([workload(nested("abc"))], None, NO_TEMPLATES),
        Case([workload(nested("abcd"))], "depth is 4", NO_TEMPLATES),
        Case([workload(nested("aba"))], '.name: Duplicate value: "a"', NO_TEMPLATES),
        Case([workload(nested("a", "priority: 1"))], "must be identical", NO_TEMPLATES),
        Case([workload("compositePodGroupTemplates: [{name: a, schedulingPolicy: {gang: {}}}]")], ["at least one child", "minGroupCount: Required"], NO_TEMPLATES),
        Case([workload(f"{nested('a')}, podGroupTemplates: [{template('b')}]")], "exactly one of"),
        Case([workload(nested("a")), patch(WORKLOADS, f"spec: {{{nested('a', TOPOLOGY)}}}")], "immutable", "not found"),
        Case([group("parentCompositePodGroupName: a")], "workloadRef: Required"),
        Case([workload(nested("ab")), group("parentCompositePodGroupName: b, workloadRef: {workloadName: NAME, templateName: leaf}")], '"parentCompositePodGroupName":"b"', "not found"),
    ], COMPOSITES),
    "WorkloadWithJob": Gate("1.37", [
        Case([job(GANG), patch(JOBS, "spec: {scheduling: {schedulingPolicy: {gang: {minCount: 1}}}}")], '"minCount":1'),
        Case([job("{schedulingPolicy: {gang: {}}}")], '"gang":{}'),
        Case([job("{schedulingPolicy: {gang: {minCount: 0}}}")], "equal to 1"),
        Case([job("{schedulingPolicy: {gang: {minCount: 3}}}")], "parallelism (2)"),
        Case([job("{disruptionMode: {all: {}}}")], "with the Basic scheduling policy"),
        Case([job(GANG), patch(JOBS, "spec: {scheduling: null}")], "cannot be cleared"),
        Case([job(GANG), patch(JOBS, "spec: {scheduling: {schedulingPolicy: {gang: null, basic: {}}}}")], "variant is immutable"),
        Case([job("{}"), patch(JOBS, f"spec: {{scheduling: {{{TOPOLOGY}, {BASIC}}}}}")], ["field is immutable", "cannot be set"]),
        Case([post(CRON_JOBS, f"spec: {{schedule: '@daily', jobTemplate: {{{job_spec(GANG)}}}}}"), patch(CRON_JOBS, "spec: {jobTemplate: {spec: {scheduling: null}}}")], "cannot be cleared"),
    ], GANGS),
    "StrictIPCIDRValidation": Gate("1.36", [
        Case([pod("hostAliases: [{ip: 010.0.0.1}]")], "must not have leading 0s"),
        Case([post(POLICIES, "spec: {ingress: [{from: [{ipBlock: {cidr: 10.0.0.1/8}}]}]}")], "must not have bits set"),
    ]),
    "PodDeletionCost": Gate("1.37", [
        Case([post(PODS, f"{{metadata: {{name: NAME, annotations: {{{COST}: a}}}}, spec: {{containers: [{{name: a, image: a}}]}}}}")], "must be a 32bit integer"),
    ]),
    "ClearingNominatedNodeNameAfterBinding": Gate("1.37", [
        Case([pod("nodeName: a"), patch(PODS, "status: {nominatedNodeName: b}", "/status")], "already bound"),
    ]),
    "CrossNamespaceVolumeDataSource": Gate("1.37", [
        Case([post(PVCS, f"spec: {{{STORAGE}, dataSourceRef: {{kind: PersistentVolumeClaim, name: a, namespace: b}}}}")], '"namespace":"b"'),
    ]),
    "HPAGeneration": Gate("1.37", [Case([autoscaler(1)], '"generation":1')]),
    "HPAScaleToZero": Gate("1.37", [Case([autoscaler(0)], "is invalid: spec.metrics: Forbidden", "greater than or equal to 1")]),
    "InPlacePodVerticalScalingInitContainers": Gate("1.36", [
        Case([pod(f"initContainers: [{{name: b, image: a, {LIMITED}}}]"), Step("PATCH", f"{PODS}/NAME/resize", f"spec: {{initContainers: [{{name: b, image: a, {RESIZED}}}]}}")], None, "non-sidecar init containers"),
    ]),
    "MatchLabelKeysInPodTopologySpreadSelectorMerge": Gate("1.37", [
        Case([post(PODS, f"{{metadata: {{name: NAME, labels: {{a: b}}}}, spec: {{containers: [{{name: a, image: a}}], {SPREAD}}}}}")], '"operator":"In"'),
    ]),
    "MutablePodResourcesForSuspendedJobs": Gate("1.37", [
        Case([SUSPENDED, patch(JOBS, f"spec: {{template: {{spec: {{containers: [{{name: a, image: a, {LIMITED}}}]}}}}}}")], None, "immutable"),
    ]),
    "MutableSchedulingDirectivesForSuspendedJobs": Gate("1.37", [
        Case([SUSPENDED, patch(JOBS, WAS_STARTED, "/status"), patch(JOBS, "spec: {template: {spec: {nodeSelector: {a: b}}}}")], None, "immutable"),
    ]),
    "MutablePVNodeAffinity": Gate("1.37", [
        Case([post(PVS, f"spec: {{{LOCAL}, {on_node('a')}}}"), patch(PVS, f"spec: {{{on_node('b')}}}")], None, "immutable"),
    ]),
    "RelaxedServiceNameValidation": Gate("1.36", [
        Case([post(SERVICES, "{metadata: {name: 1-NAME}, spec: {clusterIP: None}}")], None, "DNS-1035"),
    ]),
    "RestartAllContainersOnContainerExits": Gate("1.37", [
        Case([pod("", "restartPolicy: Never, restartPolicyRules: [{action: RestartAllContainers, exitCodes: {operator: In, values: [1]}}]")], None, "Unsupported value"),
    ]),
    "SELinuxMount": Gate("1.37", [Case([pod("securityContext: {seLinuxChangePolicy: MountOption}")], None, "Unsupported value")]),
    "TaintTolerationComparisonOperators": Gate("1.37", [
        Case([pod("tolerations: [{key: a, operator: Gt, value: '1'}]")], None, "Unsupported value"),
    ]),
    "TokenRequestServiceAccountUIDValidation": Gate("1.37", [
        Case([post(ACCOUNTS, "{}"), post(f"{ACCOUNTS}/NAME/token", "metadata: {name: NAME, uid: a}")], "cannot be fulfilled", "is not enabled"),
    ]),
    "UserNamespacesHostNetworkSupport": Gate("1.37", [Case([pod("hostUsers: false, hostNetwork: true")], None, "when `hostUsers` is false")]),
}  # fmt: skip


def run_steps(server: Rest, steps: list[Step], name: str) -> Reply:
    """Sends the requests, and returns the last response."""
    for step in steps:
        body: Any = yaml.safe_load(step.body.replace("NAME", name))
        reply = server(
            step.method,
            step.path.replace("NAME", name),
            {"metadata": {"name": name}, **body},
            content_type=MERGE_PATCH if step.method == "PATCH" else JSON,
            headers={"Impersonate-User": step.user} if step.user else None,
        )
    return reply


def describe_reply(reply: Reply) -> str:
    """Returns the warnings, and the error message or the object as compact JSON with sorted keys."""
    found = reply.json
    text = (
        found["message"] if reply.status >= 400 else json.dumps(found, sort_keys=True, separators=(",", ":"))
    )
    return " ".join((*reply.headers.get_all("Warning", []), text))
