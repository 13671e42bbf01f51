"""Each flag of ``kube-apiserver`` is honoured, reported or refused by name."""

from typing import Any

import click
import pytest
from click.testing import CliRunner

from kube import Cluster
from kube.apiserver.admission.chain import Chain
from kube.apiserver.admission.plugins.names import OPTIONAL_PLUGINS, PLUGINS
from kube.cli.envtest import features
from kube.cli.envtest.apiserver import apiserver
from kube.cli.flags.access_options import access
from kube.cli.main import kube

GANGS = "scheduling.k8s.io/v1beta1"


def read(*flags: str) -> dict[str, Any]:
    """The arguments of ``Cluster`` for the flags of features and of access."""
    with apiserver.make_context("kube-apiserver", ["--cert-dir=unused", *flags]) as context:
        given = context.params
        names = "runtime_config", "feature_gates", "enable_admission_plugins", "disable_admission_plugins"
        return features.settings(*(given[name] for name in names)) | access(given) | {"v": given["v"]}


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ("--feature-gates=WatchList=false", "WatchList can't be turned off"),
        ("--feature-gates=ContainerStopSignals=true", "ContainerStopSignals can't be turned on"),
        ("--feature-gates=Watchlist=true", "no gate Watchlist here: did you mean WatchList"),
        (f"--feature-gates=GenericWorkload=false --runtime-config={GANGS}=true", "must agree"),
        ("--runtime-config=apps/v1=false", "apps/v1 can't be turned off"),
        ("--runtime-config=apps/v1=maybe", "write apps/v1=true"),
        ("--enable-admission-plugins=AlwaysPullImages", "'AlwaysPullImages' is not one of"),
        ("--disable-admission-plugins=Serviceaccount", "'Serviceaccount' is not one of"),
        ("--enable-admission-plugins=Priority --disable-admission-plugins=Priority", "Priority is both"),
        ("--service-account-lookup=false", "--service-account-lookup can only be true"),
        ("--audit-log-truncate-enabled", "--audit-log-truncate-enabled can only be false"),
        ("--service-account-issuer=https://a --service-account-issuer=https://b", "only one issuer"),
        ("--service-account-jwks-uri=https://a", "--service-account-jwks-uri"),
    ],
)
def test_what_cannot_be_honoured_is_refused_by_name(flags: str, message: str) -> None:
    with pytest.raises(click.UsageError, match=message):
        read(*flags.split())


@pytest.mark.parametrize(
    ("flag", "message"),
    [
        ("--runtime-config=apps/v1=true,resource.k8s.io/v1beta2=true", "v1beta2 does not exist here"),
        ("--feature-gates=NodeSwap=false", "NodeSwap has no effect"),
        ("--audit-log-batch-max-size=1", "--audit-log-batch-max-size has no effect"),
        ("--audit-log-path=audit.log", "nothing is audited"),
    ],
)
def test_what_is_harmless_is_reported(flag: str, message: str, capsys: pytest.CaptureFixture[str]) -> None:
    read(flag)
    (line,) = capsys.readouterr().err.splitlines()
    assert message in line


def test_defaults_are_accepted_without_a_word(capsys: pytest.CaptureFixture[str]) -> None:
    gates = "--feature-gates=WatchList=true,HPAScaleToZero=true,ContainerStopSignals=false,NodeSwap=true"
    assert read(gates, "--allow-privileged", "--disable-admission-plugins=AlwaysPullImages") == read()
    assert capsys.readouterr().err == ""


def test_gates_switch_the_api_and_the_plugin_that_they_stand_for() -> None:
    found = read("--feature-gates=GenericWorkload=true", "--feature-gates=PodTopologyLabelsAdmission=false")
    assert found["runtime_config"] == {GANGS: True}
    assert found["disable_admission_plugins"] == {"NodeRestriction", "PodTopologyLabels"}


@pytest.mark.parametrize("flags", ["-v=4", "--v=4", "-v 4"])
def test_the_level_of_the_log_is_read_in_each_of_its_forms(flags: str) -> None:
    assert read(*flags.split())["v"] == 4


async def test_the_list_of_admission_plugins_is_that_of_a_server(monkeypatch: pytest.MonkeyPatch) -> None:
    names = set[str]()

    def noted(mutators: list[Any], validators: list[Any], **others: Any) -> Chain:
        names.update(plugin.name for plugin in (*mutators, *validators))
        return Chain(mutators, validators, **others)

    monkeypatch.setattr("kube.apiserver.admission.plugins.chain.Chain", noted)
    settings = {"runtime_config": {GANGS: True}, "enable_admission_plugins": OPTIONAL_PLUGINS}
    async with Cluster(nodes=0, controllers=(), scheduler=False, **settings):
        assert names == {*PLUGINS, *OPTIONAL_PLUGINS}


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"disable_admission_plugins": ["Serviceaccount"]}, "'Serviceaccount' is not one of"),
        ({"enable_admission_plugins": ["AlwaysDeny"]}, "'AlwaysDeny' is not one of"),
        ({"service_cluster_ip_range": "fd00::/108"}, "one IPv4 network"),
        ({"service_cluster_ip_range": "10.0.0.0/30"}, "at least 8"),
        ({"service_cluster_ip_range": "10.0.0.0/29", "runtime": "oci"}, "at least 16"),
        ({"service_cluster_ip_range": "10.0.0.0/24", "data_dir": "data"}, "in memory"),
    ],
)
def test_a_cluster_refuses_wrong_settings(settings: dict[str, Any], message: str) -> None:
    with pytest.raises(ValueError, match=message):
        Cluster(**settings)


def test_kube_up_refuses_a_plugin_that_it_lacks() -> None:
    done = CliRunner().invoke(kube, ["up", "--enable-admission-plugins", "AlwaysDeny"])
    assert "'--enable-admission-plugins': the admission plugin 'AlwaysDeny' is not one of" in done.output
