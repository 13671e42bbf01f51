"""A real kube-apiserver and a cluster get the same requests, with feature gates in both positions."""

from contextlib import closing
from pathlib import Path

import pytest

from kube.api.releases.features import FEATURE_SPECS
from kube.testing.thread import cluster_in_thread
from tests.api.releases.gate_cases import GATES, describe_reply, run_steps
from tests.compatibility.rest import Reply, Rest
from tests.compatibility.test_versions_beside_kubernetes import _comparable
from tests.real_apiserver import real_apiserver

pytestmark = pytest.mark.long

VERSION = "1.33"
"""The real server emulates this version, in which the gates are not locked yet."""
SETTABLE = [name for name in GATES if FEATURE_SPECS[name].state_in_version(VERSION) in ("on", "off")]
ADDED_LATER = [
    "PodLevelResourcesFixDefaulting",
    "PodLevelResourcesFixKubeletQOSClass",
    "ServiceCIDRStatusFieldWiping",
]
"""The real server behaves as if these gates were off."""


def _outcome(reply: Reply) -> object:
    if reply.status >= 400:
        return reply.status, describe_reply(reply).partition("\n")[0]  # a diff may follow
    owned = [each["fieldsV1"] for each in reply.json["metadata"].get("managedFields", ())]
    return _comparable(reply.json), owned, reply.headers.get_all("Warning", [])


@pytest.mark.parametrize(
    ("names", "gates", "emulation"),
    [
        pytest.param(SETTABLE, dict.fromkeys(SETTABLE, False), [f"--emulated-version={VERSION}"], id="off"),
        pytest.param(SETTABLE, dict.fromkeys(SETTABLE, True), [f"--emulated-version={VERSION}"], id="on"),
        pytest.param(ADDED_LATER, {"PodLevelResources": True}, [], id="added-later"),
    ],
)
def test_gates_have_the_same_effect(
    names: list[str], gates: dict[str, bool], emulation: list[str], tmp_path: Path
) -> None:
    flags = (
        *emulation,
        f"--feature-gates={','.join(f'{name}={value}' for name, value in gates.items())}",
        "--disable-admission-plugins=ServiceAccount",
    )
    with (
        real_apiserver(tmp_path, *flags) as real,
        closing(Rest(real.kubeconfig)) as theirs,
        cluster_in_thread(
            tmp_path / "ours",
            kubernetes_version=VERSION if emulation else theirs.get("/version")["gitVersion"],
            feature_gates=gates,
            nodes=0,
            controllers=(),
            scheduler=False,
            disable_admission_plugins=("ServiceAccount",),
        ),
        closing(Rest(tmp_path / "ours")) as ours,
    ):
        different = []
        for name in names:
            for number, case in enumerate(GATES[name].cases):
                mine, other = (
                    _outcome(run_steps(each, case.steps, f"{name.lower()}-{number}"))
                    for each in (ours, theirs)
                )
                if mine != other:
                    different.append(f"{name} {number}\n  ours:   {mine}\n  theirs: {other}")
        assert not different, "\n".join(different)
