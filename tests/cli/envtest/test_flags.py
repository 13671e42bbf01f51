"""Each flag of ``kube-apiserver`` is honoured, reported or refused by name."""

import os
import re
import shutil
import subprocess
from tempfile import TemporaryDirectory
from typing import Any

import click
import pytest
from click.testing import CliRunner

from kube import Cluster
from kube.apiserver.admission.chain import AdmissionChain
from kube.apiserver.admission.plugins.names import OPTIONAL_PLUGINS, PLUGINS
from kube.apiserver.tuning import Tuning
from kube.cli.envtest import other_flags
from kube.cli.envtest.apiserver import apiserver
from kube.cli.envtest.settings import settings_from_flags
from kube.cli.main import kube
from tests.e2e.harness import missing

GANGS = "scheduling.k8s.io/v1beta1"


def parse(*flags: str) -> dict[str, Any]:
    with apiserver.make_context("kube-apiserver", list(flags)) as context:
        return dict(context.params)


def read(*flags: str) -> dict[str, Any]:
    """The arguments of ``Cluster``, without the server's certificate."""
    with (
        TemporaryDirectory() as folder,
        apiserver.make_context("", [f"--cert-dir={folder}", *flags]) as context,
    ):
        return settings_from_flags(context.params) | {"serving_certificate": None, "v": context.params["v"]}


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ("--feature-gates=ImageVolume=false", "ImageVolume to false, feature is locked to true"),
        ("--feature-gates=Watchlist=true", "no gate Watchlist here: did you mean WatchList"),
        (f"--feature-gates=GenericWorkload=false --runtime-config={GANGS}=true", "must agree"),
        ("--runtime-config=apps/v1=maybe", "write apps/v1=true"),
        ("--enable-admission-plugins=AlwaysPullImages", "'AlwaysPullImages' is not one of"),
        ("--disable-admission-plugins=Serviceaccount", "'Serviceaccount' is not one of"),
        ("--enable-admission-plugins=Priority --disable-admission-plugins=Priority", "Priority is both"),
        ("--service-account-lookup=false", "--service-account-lookup can only be true"),
        ("--audit-log-truncate-enabled", "--audit-log-truncate-enabled can only be false"),
        ("--max-requests-inflight=many", 'invalid argument "many" for "--max-requests-inflight"'),
        ("--max-requests-inflight=0 --max-mutating-requests-inflight=0", "must add up to something positive"),
        ("--profiling=no", 'invalid argument "no" for "--profiling"'),
        ("--profiling false", "does not take any arguments"),
        ("--insecure-port=0", "unknown flag: --insecure-port"),
        ("-secure-port=1", "unknown shorthand flag: 's'"),
        ("--event-ttl", "flag needs an argument: --event-ttl"),
        ("--service-node-port-range=9-1", "--service-node-port-range: 9-1"),
        ("--tls-min-version=VersionTLS13", "--tls-min-version can only be"),
        (f"--tls-cert-file={os.devnull}", "--tls-private-key-file must be given together"),
        ("--service-account-jwks-uri=http://a", "--service-account-jwks-uri requires https"),
        ("--service-account-jwks-uri=https://a:b", "--service-account-jwks-uri must be a valid URL"),
        ("--strict-transport-security-directives=preload,age=1", "directives has 'age=1'"),
    ],
)
def test_what_cannot_be_honoured_is_refused_by_name(flags: str, message: str) -> None:
    with pytest.raises(click.UsageError, match=message):
        read(*flags.split())


@pytest.mark.parametrize(
    ("flag", "message"),
    [
        ("--runtime-config=apps/v1=true,resource.k8s.io/v1beta2=true", "v1beta2 does not exist here"),
        ("--audit-log-batch-max-size=1", "--audit-log-batch-max-size has no effect"),
        ("--delete-collection-workers=10", "--delete-collection-workers has no effect"),
        ("--requestheader-group-headers=X-Remote-Group", "no effect without --requestheader-client-ca-file"),
        ("--audit-log-path=audit.log", "nothing is audited"),
    ],
)
def test_what_is_harmless_is_reported(flag: str, message: str, capsys: pytest.CaptureFixture[str]) -> None:
    read(flag)
    (line,) = capsys.readouterr().err.splitlines()
    assert message in line


def test_default_values_are_accepted_silently(capsys: pytest.CaptureFixture[str]) -> None:
    gates = "--feature-gates=WatchList=true,HPAScaleToZero=true,ContainerStopSignals=false,NodeSwap=true"
    found = read(gates, "--allow-privileged", "--disable-admission-plugins=AlwaysPullImages")
    assert found | {"feature_gates": {}} == read()
    assert capsys.readouterr().err == ""


def test_gates_and_versions_reach_the_cluster() -> None:
    found = read("--feature-gates=WatchList=false", "--runtime-config=apps/v1=false,v1/podtemplates=false")
    assert found["feature_gates"] == {"WatchList": False}
    assert found["runtime_config"] == {"apps/v1": False, "api/v1/podtemplates": False}


@pytest.mark.parametrize("flags", ["-v=4", "--v=4", "-v 4", "-v4", "--v 4"])
def test_the_level_of_the_log_is_read_in_each_of_its_forms(flags: str) -> None:
    assert read(*flags.split())["v"] == 4


@pytest.mark.parametrize(
    ("flags", "name", "value"),
    [
        ("--secure_port 0x10", "secure_port", 16),
        ("--secure-port=1 --secure-port=010", "secure_port", 8),
        ("--anonymous-auth --allow-privileged", "anonymous_auth", True),
        ("--anonymous-auth=F", "anonymous_auth", False),
        ("--client-ca-file=", "client_ca_file", None),
        ('--api-audiences a,"b" --api-audiences=c --', "api_audiences", "a,b,c"),
        (
            "--feature-gates kube:A=true,A=false --feature-gates A=true",
            "feature_gates",
            "A=true,A=false,A=true",
        ),
        ("--emulated-version kube=1.34", "emulated_version", "1.34"),
        ("--oidc-username-prefix -", "oidc_username_prefix", "-"),
    ],
)
def test_flags_are_parsed_as_pflag_does(flags: str, name: str, value: object) -> None:
    assert parse(*flags.split())[name] == value


def test_the_hsts_directives_and_the_url_of_the_keys_reach_the_cluster() -> None:
    hsts = "--strict-transport-security-directives"
    found = read(f"{hsts}=max-age=9", f"{hsts}=preload", "--service-account-jwks-uri=https://a/b")
    assert found["tuning"].strict_transport_security_directives == ("max-age=9", "preload")
    assert found["authentication"].jwks_uri == "https://a/b"


def test_tuning_flags_reach_the_cluster() -> None:
    flags = "--event-ttl=2m --max-requests-inflight=9 --enable-priority-and-fairness=false --service-node-port-range=80+9"
    assert read(*flags.split())["tuning"] == Tuning(
        event_ttl=120,
        max_requests_inflight=9,
        enable_priority_and_fairness=False,
        service_node_port_range=(80, 89),
        request_timeout=60,
        min_request_timeout=1800,
    )


@pytest.mark.long
def test_each_flag_of_the_real_program_is_honoured_reported_or_refused(
    capsys: pytest.CaptureFixture[str],
) -> None:
    program = os.environ.get("KUBE_TEST_APISERVER") or shutil.which("kube-apiserver") or ""
    if not program:
        missing("kube-apiserver", "not installed, and KUBE_TEST_APISERVER names none")
    text = subprocess.check_output([program, "--help"], text=True)
    real = dict(re.findall(r"(?m)^ {2}(?:-\w, | {4})--([\w-]+) ?(\S*)", text))
    assert len(real) > 150
    own = {each.opts[-1][2:]: each for each in apiserver.params}
    assert not own.keys() & other_flags.FLAGS.keys()
    assert real.keys() - {"help"} <= own.keys() | other_flags.FLAGS.keys()
    for name in real.keys() & own.keys() - {"version"}:
        assert (own[name].type.name == "boolean") == (not real[name]), name
    for name in real.keys() & other_flags.FLAGS.keys():
        assert other_flags.is_boolean_flag(name) == (not real[name]), name
        opposite = "false" if other_flags.FLAGS[name][0] == "true" else "true"
        try:
            parse(f"--{name}", "7s" if real[name] == "duration" else "7") if real[name] else parse(
                f"--{name}={opposite}"
            )
            said = capsys.readouterr().err
        except click.UsageError as error:
            said = error.message
        assert re.search(f"--{name} (has no effect|can only be|is not supported)", said)


async def test_the_list_of_admission_plugins_is_that_of_a_server(monkeypatch: pytest.MonkeyPatch) -> None:
    names = set[str]()

    def noted(mutators: list[Any], validators: list[Any], **others: Any) -> AdmissionChain:
        names.update(plugin.name for plugin in (*mutators, *validators))
        return AdmissionChain(mutators, validators, **others)

    monkeypatch.setattr("kube.apiserver.admission.plugins.chain.AdmissionChain", noted)
    settings = {"runtime_config": {GANGS: True}, "enable_admission_plugins": OPTIONAL_PLUGINS}
    async with Cluster(nodes=0, controllers=(), scheduler=False, **settings):
        assert names == {*PLUGINS, *OPTIONAL_PLUGINS, "SimulatedExits"}  # the last one has no flag


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"disable_admission_plugins": ["Serviceaccount"]}, "'Serviceaccount' is not one of"),
        ({"enable_admission_plugins": ["AlwaysDeny"]}, "'AlwaysDeny' is not one of"),
        ({"service_cluster_ip_range": "fd00::/108", "runtime": "oci"}, "only on simulated nodes"),
        ({"service_cluster_ip_range": "10.0.0.0/24,10.1.0.0/24"}, "one network of each IP family"),
        ({"service_cluster_ip_range": "10.0.0.0/24,fd00::/48"}, "shortest allowed prefix length"),
        ({"service_cluster_ip_range": "10.0.0.0/30"}, "at least 8"),
        ({"service_cluster_ip_range": "10.0.0.0/29", "runtime": "oci"}, "at least 16"),
        ({"service_cluster_ip_range": "10.0.0.0/24", "store": "etcd://127.0.0.1:1"}, "not share its store"),
    ],
)
def test_a_cluster_refuses_wrong_settings(settings: dict[str, Any], message: str) -> None:
    with pytest.raises(ValueError, match=message):
        Cluster(**settings)


def test_kube_up_refuses_a_plugin_that_it_lacks() -> None:
    done = CliRunner().invoke(kube, ["up", "--enable-admission-plugins", "AlwaysDeny"])
    assert "'--enable-admission-plugins': the admission plugin 'AlwaysDeny' is not one of" in done.output
