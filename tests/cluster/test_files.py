"""The arguments of a cluster as paths and dicts."""

import json

import pytest

from kube import Cluster, ClusterConfig, ConfigurationError, write_kubeconfig
from kube.client.kubeconfig.kubeconfig import build_kubeconfig
from kube.testing import serving_certificate

API = "apiserver.config.k8s.io/v1"
KEY = {"name": "one", "secret": "MDEyMzQ1Njc4OWFiY2RlZg=="}
CONTENTS = {
    "simulation": ({}, {"nodes": [{"name": "big", "count": 2}]}, lambda found: found.nodes[0].count == 2),
    "authentication": (
        {"apiVersion": API, "kind": "AuthenticationConfiguration"},
        {"anonymous": {"enabled": False}},
        lambda found: found.configuration.anonymous.enabled is False,
    ),
    "authorization": (
        {"apiVersion": API, "kind": "AuthorizationConfiguration"},
        {"authorizers": [{"type": "RBAC", "name": "rbac"}]},
        lambda found: found.modes == ("RBAC",),
    ),
    "tracing": (
        {"apiVersion": API, "kind": "TracingConfiguration"},
        {"endpoint": "http://localhost:4318", "samplingRatePerMillion": 5},
        lambda found: found.sampling_rate_per_million == 5,
    ),
    "encryption": (
        {"apiVersion": API, "kind": "EncryptionConfiguration"},
        {"resources": [{"resources": ["secrets"], "providers": [{"aescbc": {"keys": [KEY]}}]}]},
        lambda found: json.loads(found)["kind"] == "EncryptionConfiguration",
    ),
}


@pytest.mark.parametrize("name", CONTENTS)
def test_a_configuration_is_a_path_or_a_dict(name, tmp_path):
    header, content, is_read = CONTENTS[name]
    path = tmp_path / "file.json"
    path.write_text(json.dumps(header | content))
    for given in (path, content):
        assert is_read(getattr(ClusterConfig(**{name: given}), name))


def test_tokens_and_programs_are_read_from_files(tmp_path):
    (tmp_path / "tokens.csv").write_text("secret,ann,1\n")
    (tmp_path / "programs.yaml").write_text("- {image: shop, address: '127.0.0.1:8000'}\n")
    config = ClusterConfig(tokens=str(tmp_path / "tokens.csv"), programs=str(tmp_path / "programs.yaml"))
    assert (config.tokens["secret"].username, config.programs[0].image) == ("ann", "shop")


def test_a_mistake_names_the_argument_and_the_field():
    with pytest.raises(ConfigurationError, match=r"simulation: nodes\[0\]\.cuont: .*did you mean count"):
        Cluster(simulation={"nodes": [{"name": "big", "cuont": 2}]})
    with pytest.raises(ConfigurationError, match="audit needs a policy and a log"):
        Cluster(audit="policy.yaml")


async def test_a_cluster_runs_with_dicts(tmp_path):
    log = tmp_path / "audit.log"
    rules = [{"level": "Metadata", "resources": [{"resources": ["nodes"]}], "verbs": ["list"]}]
    settings = {name: CONTENTS[name][1] for name in ("simulation", "encryption")}
    async with Cluster(audit={"policy": {"rules": rules}, "log": log}, **settings) as cluster:
        assert len(await cluster.client.list("nodes")) == 2
    assert '"resource":"nodes"' in log.read_text()


def test_keys_and_the_kubeconfigs_of_webhooks_are_read_from_files(tmp_path):
    made = serving_certificate()
    certificate, key, hook = (tmp_path / name for name in ("tls.crt", "tls.key", "hook.yaml"))
    certificate.write_text(made.certificate, encoding="utf-16")
    key.write_text(made.key)
    write_kubeconfig(hook, build_kubeconfig("hook", "https://127.0.0.1:1", ca=made.authority.encode()))
    config = ClusterConfig(
        serving_certificate=(certificate, str(key)),
        authentication={"client_ca": certificate, "signing_key": key, "other_keys": [key], "webhook": hook},
        audit={"policy": {"rules": [{"level": "None"}]}, "webhook": hook},
    )
    found = config.authentication
    assert config.serving_certificate == (made.certificate.encode(), made.key.encode())
    assert ClusterConfig(serving_certificate=made[:2]).serving_certificate == config.serving_certificate
    assert found.client_ca == made.certificate.encode()
    assert [each.key_id for each in found.other_keys] == [found.signing_key.public.key_id]
    assert found.webhook.target.url == config.audit.webhook.target.url == "https://127.0.0.1:1/"
    with pytest.raises(ConfigurationError, match=r"tls\.crt: "):
        ClusterConfig(authentication={"signing_key": certificate})
