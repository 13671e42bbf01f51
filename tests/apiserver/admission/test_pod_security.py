"""The Pod Security Standards, check by check, and the labels that choose them."""

import pytest
from msgspec.structs import replace

from kube.api.types.apps_v1 import Deployment, DeploymentSpec
from kube.api.types.core_v1 import (
    AppArmorProfile,
    Capabilities,
    Container,
    ContainerPort,
    EmptyDirVolumeSource,
    HostPathVolumeSource,
    HTTPGetAction,
    Namespace,
    NFSVolumeSource,
    Pod,
    PodOS,
    PodSecurityContext,
    PodSpec,
    PodTemplate,
    PodTemplateSpec,
    Probe,
    SeccompProfile,
    SecurityContext,
    SELinuxOptions,
    Sysctl,
    Volume,
    WindowsSecurityContextOptions,
)
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta
from kube.apiserver.admission.plugins.chain import default_chain
from kube.apiserver.admission.plugins.pod_security_standards import (
    PodSecurityLevelVersion,
    describe_violations,
)
from kube.apiserver.authorization.interface import ALLOW_ALL
from kube.apiserver.backend.verbs import VerbDispatcher
from kube.base.chance import SeededRandom
from kube.base.metrics import Metrics

LABEL = "pod-security.kubernetes.io/"
SAFE = SecurityContext(
    allow_privilege_escalation=False,
    capabilities=Capabilities(drop=("ALL",)),
    run_as_non_root=True,
    seccomp_profile=SeccompProfile(type="RuntimeDefault"),
)


def spec(context=SAFE, *, names=("c",), ports=(), probe=None, **fields):
    containers = tuple(
        Container(name=name, image="i", security_context=context, ports=ports, liveness_probe=probe)
        for name in names
    )
    return PodSpec(containers=containers, **fields)


@pytest.mark.parametrize(
    ("level", "pod", "expected"),
    [
        pytest.param("restricted", spec(), "", id="safe"),
        pytest.param("privileged", spec(SecurityContext(privileged=True)), "", id="privileged"),
        pytest.param("baseline", spec(None), "", id="says nothing"),
        pytest.param(
            "restricted", spec(None, names=("a", "b")),
            'allowPrivilegeEscalation != false (containers "a", "b" must set '
            "securityContext.allowPrivilegeEscalation=false), "
            'unrestricted capabilities (containers "a", "b" must set securityContext.capabilities.drop=["ALL"]), '
            'runAsNonRoot != true (pod or containers "a", "b" must set securityContext.runAsNonRoot=true), '
            'seccompProfile (pod or containers "a", "b" must set securityContext.seccompProfile.type to '
            '"RuntimeDefault" or "Localhost")',
            id="restricted",
        ),
        pytest.param(
            "baseline", spec(SecurityContext(privileged=True)),
            'privileged (container "c" must not set securityContext.privileged=true)', id="privileged container",
        ),
        pytest.param(
            "baseline", spec(host_network=True, host_pid=True),
            "host namespaces (hostNetwork=true, hostPID=true)", id="host namespaces",
        ),
        pytest.param(
            "baseline", spec(ports=(ContainerPort(container_port=1, host_port=80),)),
            'hostPort (container "c" uses hostPort 80)', id="host port",
        ),
        pytest.param(
            "baseline", spec(probe=Probe(http_get=HTTPGetAction(port=1, host="h"))),
            'probe or lifecycle host (container "c" uses probe or lifecycle host "h")', id="probe of a host",
        ),
        pytest.param(
            "baseline", spec(volumes=(Volume(name="v", host_path=HostPathVolumeSource(path="/")),)),
            'hostPath volumes (volume "v")', id="host path",
        ),
        pytest.param(
            "restricted",
            spec(volumes=(
                Volume(name="v", host_path=HostPathVolumeSource(path="/")),
                Volume(name="n", nfs=NFSVolumeSource(server="s", path="/")),
                Volume(name="e", empty_dir=EmptyDirVolumeSource()),
            )),
            'restricted volume types (volumes "v", "n" use restricted volume types "hostPath", "nfs")',
            id="restricted volumes",
        ),
        pytest.param(
            "baseline", spec(SecurityContext(capabilities=Capabilities(add=("NET_ADMIN", "CHOWN")))),
            'non-default capabilities (container "c" must not include "NET_ADMIN" in '
            "securityContext.capabilities.add)", id="capabilities",
        ),
        pytest.param(
            "restricted", spec(replace(SAFE, capabilities=Capabilities(add=("CHOWN",), drop=("ALL",)))),
            'unrestricted capabilities (container "c" must not include "CHOWN" in securityContext.capabilities.add)',
            id="restricted capabilities",
        ),
        pytest.param(
            "baseline",
            spec(
                SecurityContext(seccomp_profile=SeccompProfile(type="Unconfined")),
                security_context=PodSecurityContext(seccomp_profile=SeccompProfile(type="Unconfined")),
            ),
            'seccompProfile (pod and container "c" must not set securityContext.seccompProfile.type to "Unconfined")',
            id="seccomp",
        ),
        pytest.param(
            "baseline", spec(SecurityContext(se_linux_options=SELinuxOptions(type="t", user="u"))),
            'seLinuxOptions (container "c" set forbidden securityContext.seLinuxOptions: type "t"; user may not be set)',
            id="SELinux",
        ),
        pytest.param(
            "baseline", spec(security_context=PodSecurityContext(sysctls=(Sysctl(name="kernel.x", value="1"),))),
            "forbidden sysctls (kernel.x)", id="sysctls",
        ),
        pytest.param(
            "baseline",
            spec(security_context=PodSecurityContext(
                windows_options=WindowsSecurityContextOptions(host_process=True)
            )),
            "hostProcess (pod must not set securityContext.windowsOptions.hostProcess=true)", id="host process",
        ),
        pytest.param(
            "baseline", spec(SecurityContext(proc_mount="Unmasked")),
            'procMount (container "c" must not set securityContext.procMount to "Unmasked")', id="proc mount",
        ),
        pytest.param(
            "baseline", spec(SecurityContext(app_armor_profile=AppArmorProfile(type="Unconfined"))),
            'forbidden AppArmor profile (container "c" must not set AppArmor profile type to "Unconfined")',
            id="AppArmor",
        ),
        pytest.param(
            "restricted", spec(replace(SAFE, run_as_user=0, run_as_non_root=False)),
            'runAsNonRoot != true (container "c" must not set securityContext.runAsNonRoot=false), '
            'runAsUser=0 (container "c" must not set runAsUser=0)', id="root",
        ),
        pytest.param(
            "restricted", spec(replace(SAFE, run_as_user=0, run_as_non_root=False), host_users=False), "",
            id="root that is nobody on the node",
        ),
        pytest.param(
            "restricted", spec(SecurityContext(run_as_non_root=True), os=PodOS(name="windows")), "", id="Windows"
        ),
        pytest.param(
            "restricted",
            spec(
                replace(SAFE, run_as_non_root=None, seccomp_profile=None),
                security_context=PodSecurityContext(
                    run_as_non_root=True, seccomp_profile=SeccompProfile(type="Localhost")
                ),
            ),
            "", id="the pod's word counts for its containers",
        ),
    ],
)  # fmt: skip
def test_pods_are_checked_against_the_security_standards(level, pod, expected):
    assert violations(level, {}, pod) == expected


def violations(level, annotations, pod, version="latest"):
    return describe_violations(PodSecurityLevelVersion(level, version).find_violations(annotations, pod))


def test_security_profiles_in_annotations_are_checked():
    key = "container.apparmor.security.beta.kubernetes.io/c"
    assert violations("baseline", {key: "runtime/default"}, spec()) == ""
    said = violations("baseline", {key: "unconfined"}, spec())
    assert said.startswith("forbidden AppArmor profile (annotation must not set AppArmor profile type to ")


WINDOWS = spec(SecurityContext(run_as_non_root=True), os=PodOS(name="windows"))


@pytest.mark.parametrize(
    ("level", "pod", "since", "reason"),
    [
        (
            "baseline",
            spec(probe=Probe(http_get=HTTPGetAction(port=1, host="h"))),
            34,
            "probe or lifecycle host",
        ),
        (
            "restricted",
            spec(replace(SAFE, allow_privilege_escalation=None)),
            8,
            "allowPrivilegeEscalation != false",
        ),
        ("restricted", spec(replace(SAFE, capabilities=None)), 22, "unrestricted capabilities"),
        ("restricted", spec(replace(SAFE, run_as_user=0)), 23, "runAsUser=0"),
        ("restricted", spec(replace(SAFE, seccomp_profile=None)), 19, "seccompProfile"),
    ],
    ids=["host of a probe", "escalation", "capabilities", "root", "seccomp"],
)
def test_a_rule_applies_from_its_version_on(level, pod, since, reason):
    assert list(PodSecurityLevelVersion(level, f"v1.{since}").find_violations({}, pod)) == [reason]
    assert list(PodSecurityLevelVersion(level, "v1.999").find_violations({}, pod)) == [reason]
    assert PodSecurityLevelVersion(level, f"v1.{since - 1}").find_violations({}, pod) == {}


@pytest.mark.parametrize(
    ("level", "pod", "since"),
    [
        ("baseline", spec(SecurityContext(se_linux_options=SELinuxOptions(type="container_engine_t"))), 31),
        (
            "baseline",
            spec(security_context=PodSecurityContext(sysctls=(Sysctl(name="net.ipv4.tcp_rmem", value="1"),))),
            32,
        ),
        *(
            (
                "baseline",
                spec(security_context=PodSecurityContext(sysctls=(Sysctl(name=name, value="1"),))),
                37,
            )
            for name in ("net.ipv4.tcp_notsent_lowat", "net.ipv4.tcp_slow_start_after_idle")
        ),
        ("restricted", WINDOWS, 25),
        ("restricted", spec(replace(SAFE, run_as_user=0), host_users=False), 35),
        ("baseline", spec(SecurityContext(proc_mount="Unmasked"), host_users=False), 35),
    ],
    ids=["SELinux", "sysctl", "unsent data", "slow start", "Windows", "own users", "proc mount"],
)
def test_an_exemption_applies_from_its_version_on(level, pod, since):
    assert PodSecurityLevelVersion(level, f"v1.{since}").find_violations({}, pod) == {}
    assert PodSecurityLevelVersion(level, f"v1.{since - 1}").find_violations({}, pod) != {}


def test_older_versions_check_the_seccomp_annotation():
    annotations = {"seccomp.security.alpha.kubernetes.io/pod": "unconfined"}
    assert violations("baseline", annotations, spec(), "v1.18") == (
        'seccompProfile (forbidden annotation seccomp.security.alpha.kubernetes.io/pod="unconfined")'
    )
    assert violations("baseline", annotations, spec()) == ""


# the labels


async def labelled(api, **modes):
    held = await api.get(Namespace, "default")
    labels = {LABEL + mode.replace("_", "-"): value for mode, value in modes.items()}
    return await api.update(
        replace(held, metadata=replace(held.metadata, labels={**held.metadata.labels, **labels}))
    )


def pod(context=None, name="p"):
    return Pod(metadata=ObjectMeta(name=name, namespace="default"), spec=spec(context))


META = ObjectMeta(name="t", namespace="default")
PRIVILEGED = SecurityContext(privileged=True)
TOLD = 'privileged (container "c" must not set securityContext.privileged=true)'


async def test_a_namespace_without_labels_allows_every_pod(api):
    await api.create(pod(PRIVILEGED))
    assert api.warnings == []


async def test_a_pod_that_violates_the_enforced_level_is_denied(api):
    await labelled(api, enforce="baseline", warn="restricted")
    with pytest.raises(ApiError) as refused:
        await api.create(pod(PRIVILEGED))
    assert refused.value.code == 403
    assert refused.value.message == f'pods "p" is forbidden: violates PodSecurity "baseline:latest": {TOLD}'
    await api.create(pod())
    (warning,) = api.warnings
    assert warning.startswith(
        'would violate PodSecurity "restricted:latest": allowPrivilegeEscalation != false'
    )


async def test_templates_get_pod_security_warnings(api):
    await labelled(api, enforce="baseline", warn="baseline", warn_version="v1.30")
    template = PodTemplateSpec(metadata=ObjectMeta(labels={"a": "b"}), spec=spec(PRIVILEGED))
    selector = LabelSelector(match_labels={"a": "b"})
    await api.create(
        Deployment(
            metadata=ObjectMeta(name="d", namespace="default"),
            spec=DeploymentSpec(selector=selector, template=template),
        )
    )
    assert api.warnings == [f'would violate PodSecurity "baseline:v1.30": {TOLD}']


async def test_the_enforce_version_label_selects_the_rules(api):
    context = SecurityContext(run_as_non_root=True, seccomp_profile=SeccompProfile(type="RuntimeDefault"))
    await labelled(api, enforce="restricted", enforce_version="v1.7")
    await api.create(pod(context))
    assert api.warnings == []
    await labelled(api, enforce_version="v1.8")
    with pytest.raises(
        ApiError, match=r'violates PodSecurity "restricted:v1\.8": allowPrivilegeEscalation != false'
    ):
        await api.create(pod(context, name="q"))


async def test_templates_get_warnings_for_the_enforced_level(api):
    await labelled(api, enforce="baseline", enforce_version="v1.30")
    await api.create(PodTemplate(metadata=META, template=PodTemplateSpec(spec=spec(PRIVILEGED))))
    assert api.warnings == [f'would violate PodSecurity "baseline:v1.30": {TOLD}']


async def test_a_stricter_namespace_label_warns_about_existing_pods(api):
    await api.create(pod(PRIVILEGED, name="b"))
    await api.create(pod(PRIVILEGED, name="a"))
    await api.create(pod(SAFE, name="c"))
    await labelled(api, enforce="baseline")
    assert api.warnings == [
        'existing pods in namespace "default" violate the new PodSecurity enforce level "baseline:latest"',
        "a (and 1 other pod): privileged",
    ]
    await labelled(api, enforce="privileged")
    assert api.warnings == []


async def test_an_update_of_an_existing_pod_is_checked(api):
    made = await api.create(pod(PRIVILEGED))
    await labelled(api, enforce="baseline")
    held = await api.update(replace(made, metadata=replace(made.metadata, labels={"a": "b"})))
    image = replace(held.spec.containers[0], image="j")
    with pytest.raises(ApiError, match="violates PodSecurity"):
        await api.update(replace(held, spec=replace(held.spec, containers=(image,))))


async def test_invalid_pod_security_labels_are_rejected(api):
    with pytest.raises(ApiError) as refused:
        await labelled(api, enforce="strict", warn_version="1.30")
    assert refused.value.code == 422
    assert [cause.message for cause in refused.value.causes] == [
        'Invalid value: "strict": must be one of privileged, baseline, restricted',
        'Invalid value: "1.30": must be "latest" or "v1.x"',
    ]


@pytest.mark.no_decoys
async def test_evaluations_are_counted(api):
    metrics = Metrics()
    chain = default_chain(api.stores, ALLOW_ALL, clock=api.clock, chance=SeededRandom(1), metrics=metrics)
    api.verbs = VerbDispatcher(api.registry, ALLOW_ALL, chain, clock=api.clock, chance=SeededRandom(2))
    await api.create(pod(PRIVILEGED, name="a"))
    await labelled(api, enforce="baseline", enforce_version="v1.30", audit="restricted")
    with pytest.raises(ApiError):
        await api.create(pod(PRIVILEGED, name="b"))
    await api.verbs.aclose()
    text = metrics.render().decode()
    for decision, mode, level, version in (
        ("allow", "enforce", "privileged", "latest"),
        ("deny", "audit", "restricted", "latest"),
        ("deny", "enforce", "baseline", "v1.30"),
    ):
        labels = (
            f'decision="{decision}",mode="{mode}",policy_level="{level}",'
            f'policy_version="{version}",request_operation="create",resource="pod",subresource=""'
        )
        assert f"pod_security_evaluations_total{{{labels}}} 1.0" in text
