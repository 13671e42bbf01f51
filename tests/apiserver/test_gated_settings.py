"""Settings of the API server that need a feature gate."""

import sys
from pathlib import Path
from typing import Any

import pytest
import yaml

from kube import Cluster, ConfigurationError
from kube.apiserver.authentication.configuration import NO_ONE, AuthenticationConfiguration
from kube.apiserver.authentication.options import AuthenticationOptions
from kube.apiserver.authentication.request_header import RequestHeader
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom

BARE: dict[str, Any] = {"nodes": 0, "controllers": (), "scheduler": False}
CA = CertificateAuthority.create(SeededRandom(1)).certificate
ISSUER = {"url": "https://localhost:1", "audiences": ["a"], "egressSelectorType": "cluster"}
JWT = {"issuer": ISSUER, "claimMappings": {"username": {"claim": "sub", "prefix": ""}}}
HEADER = {"apiVersion": "apiserver.config.k8s.io/v1beta1", "kind": "AuthenticationConfiguration"}
PROXIES = AuthenticationOptions(request_header=RequestHeader(client_ca=CA, uid_headers=("X-Remote-Uid",)))


@pytest.mark.parametrize(
    ("version", "gate", "setting"),
    [
        ("1.33", "StructuredAuthenticationConfiguration", {}),
        ("1.33", "AnonymousAuthConfigurableEndpoints", {"anonymous": {"enabled": False}}),
        ("1.37", "StructuredAuthenticationConfigurationEgressSelector", {"jwt": [JWT]}),
        ("1.37", "RemoteRequestHeaderUID", PROXIES),
    ],
)
async def test_an_authentication_setting_needs_its_gate(
    tmp_path: Path, version: str, gate: str, setting: Any
) -> None:
    if isinstance(setting, dict):
        (tmp_path / "config").write_text(yaml.safe_dump(HEADER | setting))
        setting = tmp_path / "config"
    async with Cluster(kubernetes_version=version, authentication=setting, **BARE):
        pass
    flag = AuthenticationOptions(configuration=AuthenticationConfiguration(anonymous=NO_ONE))
    async with Cluster(kubernetes_version=version, feature_gates={gate: False}, authentication=flag, **BARE):
        pass
    with pytest.raises(ConfigurationError, match=gate):
        await Cluster(
            kubernetes_version=version, feature_gates={gate: False}, authentication=setting, **BARE
        ).start()


@pytest.mark.parametrize("is_on", [False, True])
def test_what_a_gate_would_permit_stays_refused(is_on: bool) -> None:
    gates = {"KMSv1": is_on, "StorageVersionAPI": is_on}
    Cluster(feature_gates=gates)
    with pytest.raises(ValueError, match="there is no API version"):
        Cluster(feature_gates=gates, runtime_config={"internal.apiserver.k8s.io/v1alpha1": True})
    kms = {"resources": [{"resources": ["secrets"], "providers": [{"kms": {"name": "a"}}]}]}
    with pytest.raises(ConfigurationError, match="no KMS provider"):
        Cluster(feature_gates=gates, encryption=kms)


async def test_cbor_names_its_package(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "cbor2", None)
    with pytest.raises(ConfigurationError, match=r"needs a package: .*cbor2"):
        await Cluster(feature_gates={"CBORServingAndStorage": True}, listen=("127.0.0.1", 0), **BARE).start()
