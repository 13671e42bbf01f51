"""The user and the privileges of containers."""

from pathlib import Path

import pytest

from kube.api.types.core_v1 import (
    Capabilities,
    Container,
    Pod,
    PodSecurityContext,
    PodSpec,
    SeccompProfile,
    SecurityContext,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.cri.linux import NamespaceMode, ProfileType
from kube.kubelet.containers.security_context import (
    build_container_security_context,
    build_user_namespace_options,
    verify_run_as_non_root,
)


def pod(context: PodSecurityContext | None = None, own: SecurityContext | None = None, **spec: bool) -> Pod:
    container = Container(name="a", security_context=own)
    return Pod(
        metadata=ObjectMeta(name="web", namespace="shop", uid="u1"),
        spec=PodSpec(containers=(container,), security_context=context, **spec),  # type: ignore[arg-type]
    )


def test_a_container_inherits_from_its_pod_what_it_does_not_set() -> None:
    given = pod(
        PodSecurityContext(
            run_as_user=1000,
            run_as_group=3000,
            fs_group=2000,
            seccomp_profile=SeccompProfile(type="RuntimeDefault"),
        ),
        SecurityContext(
            run_as_user=5, allow_privilege_escalation=False, capabilities=Capabilities(drop=("ALL",))
        ),
        host_network=True,
    )
    found = build_container_security_context(
        given, given.spec.containers[0], uid=0, username="", profiles=Path("/p")
    )
    assert (found.run_as_user, found.run_as_group, found.supplemental_groups) == (5, 3000, (2000,))
    assert found.no_new_privs
    assert found.capabilities.drop_capabilities == ("ALL",)
    assert found.seccomp.profile_type is ProfileType.RUNTIME_DEFAULT
    assert found.namespace_options.network is NamespaceMode.NODE
    assert found.namespace_options.pid is NamespaceMode.CONTAINER


@pytest.mark.parametrize(
    ("user", "uid", "name", "fault"),
    [
        (0, None, "", "container's runAsUser breaks non-root policy"),
        (7, 0, "", ""),
        (None, 0, "", "container has runAsNonRoot and image will run as root"),
        (None, None, "app", "container has runAsNonRoot and image has non-numeric user (app)"),
        (None, 7, "", ""),
        (None, None, "", ""),
    ],
)
def test_run_as_non_root_is_enforced(user: int | None, uid: int | None, name: str, fault: str) -> None:
    given = pod(PodSecurityContext(run_as_non_root=True, run_as_user=user))
    found = verify_run_as_non_root(given, given.spec.containers[0], uid, name)
    assert found.startswith(fault)
    assert bool(found) is bool(fault)


def test_a_pod_without_host_users_gets_its_own_id_range() -> None:
    assert build_user_namespace_options(pod()).mode is NamespaceMode.NODE
    found = build_user_namespace_options(pod(host_users=False))
    (mapping,) = found.uids
    assert (found.mode, found.gids, mapping.container_id, mapping.length) == (
        NamespaceMode.POD,
        found.uids,
        0,
        65_536,
    )
    assert mapping.host_id % 65_536 == 0
    assert 0 < mapping.host_id < 2**32 - 2 * 65_536
    assert build_user_namespace_options(pod(host_users=False)) == found
