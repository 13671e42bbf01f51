"""What the author of a pod, or of a template of pods, is told."""

import msgspec
import pytest

from kube.api.types.apps_v1 import Deployment
from kube.api.types.core_v1 import Pod
from kube.api.warnings.kinds import get_warning_checks_for_kind
from kube.apimachinery.serializer import decode

SPEC = "spec."


def pod(spec=None, containers=({},), **metadata):
    """With the defaults that a pod has when it is looked at."""
    named = [{"name": f"c{i}", "image": "i", **container} for i, container in enumerate(containers)]
    return {"metadata": {"name": "p", **metadata}, "spec": {"containers": named, **(spec or {})}}


def port(number=80, **more):
    return {"containerPort": number, "protocol": "TCP", **more}


def text(obj):
    return msgspec.json.encode(obj)


def of_pod(obj):
    return get_warning_checks_for_kind(Pod).create(decode(Pod, text(obj)))


def volume(**source):
    return {"volumes": [{"name": "v", **source}]}


NULL_SELECTOR = "a null labelSelector results in matching no pod"

CASES = {
    "nothing": (pod(), []),
    "a name that is no host name": (
        pod(name="a.b"),
        [
            (
                "metadata.name: this is used in the Pod's hostname, which can result in surprising behavior; a DNS label is "
                "recommended: [must not contain dots]"
            )
        ],
    ),
    "a variable hidden": (
        pod(containers=[{"env": [{"name": "A", "value": "1"}, {"name": "A", "value": "2"}]}]),
        [
            'spec.containers[0].env[1]: hides previous definition of "A", which may be dropped when using apply'
        ],
    ),
    "a variable that is itself": (
        pod(containers=[{"env": [{"name": "A", "value": "1"}, {"name": "A", "value": "$(A)"}]}]),
        ['spec.containers[0].env[1]: hides previous definition of "A"'],
    ),
    "a variable extended": (
        pod(containers=[{"env": [{"name": "A", "value": "1"}, {"name": "A", "value": "$(A)2"}]}]),
        [],
    ),
    "variables of an init container": (
        pod({"initContainers": [{"name": "i", "image": "i", "env": [{"name": "A"}, {"name": "A"}]}]}),
        ['spec.initContainers[0].env[1]: hides previous definition of "A"'],
    ),
    "fractions of bytes": (
        pod(
            {"overhead": {"memory": "1m"}},
            [
                {
                    "resources": {
                        "limits": {"memory": "100m", "cpu": "100m"},
                        "requests": {"ephemeral-storage": "1.5"},
                    }
                }
            ],
        ),
        [
            'spec.overhead[memory]: fractional byte value "1m" is invalid, must be an integer',
            'spec.containers[0].resources.limits[memory]: fractional byte value "100m" is invalid, must be an integer',
            'spec.containers[0].resources.requests[ephemeral-storage]: fractional byte value "1500m" is invalid',
        ],
    ),
    "one port twice": (
        pod(containers=[{"ports": [port()]}, {"ports": [port(), port(81)]}]),
        ["spec.containers[1].ports[0]: duplicate port definition with spec.containers[0].ports[0]"],
    ),
    "one port with and without a host port": (
        pod(containers=[{"ports": [port(), port(hostPort=8080)]}]),
        ["spec.containers[0].ports[1]: overlapping port definition with spec.containers[0].ports[0]"],
    ),
    "one host port on one address and on all": (
        pod(containers=[{"ports": [port(hostPort=80), port(hostPort=80, hostIP="10.0.0.1")]}]),
        [
            "spec.containers[0].ports[1]: dangerously ambiguous port definition with spec.containers[0].ports[0]"
        ],
    ),
    "two protocols": (pod(containers=[{"ports": [port(), port(protocol="UDP")]}]), []),
    "a host address without a port": (
        pod(containers=[{"ports": [port(hostIP="10.0.0.1", name="web")]}]),
        [
            (
                "spec.containers[0].ports[0]: hostIP set without hostPort: "
                "{Name:web HostPort:0 ContainerPort:80 Protocol:TCP HostIP:10.0.0.1}"
            )
        ],
    ),
    "one name for two ports": (
        pod(containers=[{"ports": [port(name="a")]}, {"ports": [port(81, name="a")]}]),
        [
            (
                'spec.containers[1].ports[0]: duplicate port name "a" with spec.containers[0].ports[0], services and probes '
                "that select ports by name will use spec.containers[0].ports[0]"
            )
        ],
    ),
    "labels of nodes with newer names": (
        pod(
            {
                "nodeSelector": {"beta.kubernetes.io/os": "linux"},
                "affinity": {
                    "nodeAffinity": {
                        "requiredDuringSchedulingIgnoredDuringExecution": {
                            "nodeSelectorTerms": [
                                {
                                    "matchExpressions": [
                                        {"key": "beta.kubernetes.io/arch", "operator": "Exists"}
                                    ]
                                }
                            ]
                        },
                        "preferredDuringSchedulingIgnoredDuringExecution": [
                            {
                                "weight": 1,
                                "preference": {
                                    "matchExpressions": [{"key": "a", "operator": "In", "values": ["a b"]}]
                                },
                            }
                        ],
                    }
                },
            }
        ),
        [
            'spec.nodeSelector[beta.kubernetes.io/os]: deprecated since v1.14; use "kubernetes.io/os" instead',
            (
                "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0]."
                "matchExpressions[0].key: beta.kubernetes.io/arch is deprecated since v1.14;"
            ),
            (
                "spec.affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].preference."
                "matchExpressions[0].values[0]: a b is invalid, a valid label must be"
            ),
        ],
    ),
    "selectors of no pod": (
        pod(
            {
                "topologySpreadConstraints": [
                    {
                        "maxSkew": 1,
                        "topologyKey": "failure-domain.beta.kubernetes.io/zone",
                        "whenUnsatisfiable": "DoNotSchedule",
                    }
                ],
                "affinity": {
                    "podAntiAffinity": {
                        "preferredDuringSchedulingIgnoredDuringExecution": [
                            {"weight": 1, "podAffinityTerm": {"topologyKey": "z"}}
                        ]
                    },
                    "podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "z"}]},
                },
            }
        ),
        [
            "spec.topologySpreadConstraints[0].topologyKey: failure-domain.beta.kubernetes.io/zone is deprecated",
            f"spec.topologySpreadConstraints[0].labelSelector: {NULL_SELECTOR}",
            (
                "spec.affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution[0]."
                f"labelSelector: {NULL_SELECTOR}"
            ),
            (
                "spec.affinity.podAntiAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].podAffinityTerm."
                f"labelSelector: {NULL_SELECTOR}"
            ),
        ],
    ),
    "annotations that do nothing": (
        pod(
            annotations={
                "scheduler.alpha.kubernetes.io/critical-pod": "",
                "seccomp.security.alpha.kubernetes.io/pod": "runtime/default",
                "container.seccomp.security.alpha.kubernetes.io/c0": "runtime/default",
                "container.apparmor.security.beta.kubernetes.io/c0": "unconfined",
            }
        ),
        [
            'metadata.annotations[scheduler.alpha.kubernetes.io/critical-pod]: non-functional in v1.16+; use the "priority',
            'metadata.annotations[seccomp.security.alpha.kubernetes.io/pod]: non-functional in v1.27+; use the "seccomp',
            "metadata.annotations[container.seccomp.security.alpha.kubernetes.io/c0]: non-functional in v1.27+;",
        ],
    ),
    "drivers that are gone": (
        pod(volume(gitRepo={"repository": "r"})),
        ["spec.volumes[0].gitRepo: deprecated in v1.11, and disabled by default in v1.33+"],
    ),
    "a claim of half a byte": (
        pod(
            volume(
                ephemeral={"volumeClaimTemplate": {"spec": {"resources": {"requests": {"storage": "500m"}}}}}
            )
        ),
        [
            (
                "spec.volumes[0].ephemeral.volumeClaimTemplate.spec.resources.requests[storage]: "
                'fractional byte value "500m"'
            )
        ],
    ),
    "files in each other's place": (
        pod(
            volume(configMap={"name": "m", "items": [{"key": "a", "path": "x"}, {"key": "b", "path": "x/y"}]})
        ),
        ['volume "v" (ConfigMap "m"): overlapping paths: "x/y" with "x"'],
    ),
    "files of several sources": (
        pod(
            volume(
                projected={
                    "sources": [
                        {"secret": {"name": "s", "items": [{"key": "a", "path": "x"}]}},
                        {"serviceAccountToken": {"path": "x"}},
                        {
                            "clusterTrustBundle": {
                                "name": "b",
                                "path": "y",
                                "labelSelector": {"matchLabels": {"a": "b"}},
                            }
                        },
                        {},
                    ]
                }
            )
        ),
        [
            'volume "v" (Projected) has no sources provided',
            'volume "v" (Projected): overlapping paths: "x" (ServiceAccountToken) with "x" (Secret "s")',
        ],
    ),
    "elements that apply takes for one": (
        pod(
            {
                "hostAliases": [{"ip": "10.0.0.1"}, {"ip": "10.0.0.1"}],
                "imagePullSecrets": [{"name": "a"}, {"name": "a"}, {}],
            }
        ),
        [
            'spec.hostAliases[1].ip: duplicate ip "10.0.0.1"',
            'spec.imagePullSecrets[1].name: duplicate name "a"',
            'spec.imagePullSecrets[2].name: invalid empty name ""',
        ],
    ),
    "a negative grace period": (
        pod({"terminationGracePeriodSeconds": -1}),
        [
            "spec.terminationGracePeriodSeconds: must be >= 0; negative values are invalid and will be treated as 1"
        ],
    ),
    "an address in capitals": (
        pod({"dnsConfig": {"nameservers": ["FD00::1"]}, "hostAliases": [{"ip": "fd00:0::2"}]}),
        [
            'spec.dnsConfig.nameservers[0]: IPv6 address "FD00::1" should be in RFC 5952 canonical format ("fd00::1")',
            'spec.hostAliases[0].ip: IPv6 address "fd00:0::2" should be in RFC 5952 canonical format',
        ],
    ),
}


@pytest.mark.parametrize(("obj", "expected"), CASES.values(), ids=CASES)
def test_a_pod_gets_its_warnings(obj, expected):
    found = of_pod(obj)
    assert len(found) == len(expected), found
    for said, begins in zip(found, expected, strict=True):
        assert said.startswith(begins)


@pytest.mark.parametrize(("obj", "_"), CASES.values(), ids=CASES)
def test_a_template_gets_the_same_warnings_as_a_pod(obj, _):
    """But for the pod's own name, and AppArmor's annotations, which a pod is converted from."""
    template = decode(Deployment, text({"metadata": {"name": "d"}, "spec": {"template": obj}}))
    prefixes = ("spec.", "metadata.annotations")
    of_template = [
        each.replace("spec.template.", "")
        for each in get_warning_checks_for_kind(Deployment).create(template)
        if "appArmorProfile" not in each
    ]
    assert of_template == [
        each for each in of_pod(obj) if each.startswith(prefixes) or each.startswith("volume ")
    ]


def test_statuses_with_odd_addresses():
    new = decode(
        Pod, text({"status": {"podIPs": [{"ip": "::FFFF:1.2.3.4"}], "hostIPs": [{"ip": "10.0.0.1"}]}})
    )
    assert get_warning_checks_for_kind(Pod).status(new, Pod()) == [
        'status.podIPs[0].ip: non-standard IP address "::FFFF:1.2.3.4" is invalid: use "1.2.3.4"'
    ]


def test_many_files_of_a_volume():
    def found(*paths):
        items = [{"key": "a", "path": path} for path in paths]
        return of_pod(pod({"volumes": [{"name": "v", "configMap": {"name": "m", "items": items}}]}))

    many = [f"{'a/' * 50}{number}" for number in range(5000)]
    assert found(*many) == []
    assert len(found(*many, "a/a", "a")) == 200
