"""``kube up --tls-cert-file``."""

import ssl

import httpx
import pytest
from click.testing import CliRunner
from cryptography.hazmat.primitives import serialization

from kube import Cluster
from kube.cli.flags.key_pair import load_key_pair
from kube.cli.up.command import up
from tests.apiserver.certificates import issue_certificate


def refuse(folder, certificate, key):
    (folder / "cert.pem").write_bytes(certificate)
    (folder / "key.pem").write_bytes(key)
    flags = f"--tls-cert-file={folder / 'cert.pem'}", f"--tls-private-key-file={folder / 'key.pem'}"
    # If the certificate were accepted, the last flag would be refused instead, so no cluster starts.
    result = CliRunner().invoke(up, [*flags, "--recursive"])
    assert result.exit_code
    return result.output + str(result.exception)


def test_a_certificate_that_also_names_an_address_is_accepted(tmp_path):
    message = refuse(tmp_path, *issue_certificate(("localhost", "127.0.0.1", "0::1")))
    assert "--recursive" in message
    assert "certificate" not in message


@pytest.mark.parametrize("address", ["127.0.0.1", "192.0.2.7"])
async def test_pods_get_the_clusters_certificate_and_others_the_one_for_their_address(address):
    pair = issue_certificate(("localhost", address))
    async with Cluster(nodes=0, listen=("127.0.0.1", 0), serving_certificate=pair) as cluster:
        pod_url, own_ca = cluster._api.get_url_and_ca()
        for url, ca in ((pod_url, own_ca), (cluster.url, pair[0] if address == "127.0.0.1" else own_ca)):
            context = ssl.create_default_context(cadata=ca.decode())
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            async with httpx.AsyncClient(verify=context, trust_env=False, timeout=30) as client:
                assert (await client.get(f"{url}/version")).status_code == 200


def test_an_expired_certificate_is_refused(tmp_path):
    message = refuse(tmp_path, *issue_certificate(("localhost",), -1))
    assert "expired on" in message
    assert "mkcert localhost" in message


def test_an_encrypted_key_is_reported_with_its_own_file(tmp_path):
    certificate, key = issue_certificate(("localhost",))
    encrypted = serialization.load_pem_private_key(key, None).private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.BestAvailableEncryption(b"secret"),
    )
    assert "key.pem: the private key is encrypted" in refuse(tmp_path, certificate, encrypted)


@pytest.mark.parametrize("convert", [ssl.PEM_cert_to_DER_cert, lambda text: text.encode("utf-16")])
async def test_a_certificate_in_der_or_utf_16_is_served(tmp_path, convert):
    certificate, key = issue_certificate(("localhost",))
    files = tmp_path / "cert", tmp_path / "key"
    files[0].write_bytes(convert(certificate.decode()))
    files[1].write_bytes(key)
    pair = load_key_pair(*files)
    context = ssl.create_default_context(cadata=certificate.decode())
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    async with (
        Cluster(
            nodes=0, listen=("127.0.0.1", 0), serving_certificate=(pair.certificate, pair.key)
        ) as cluster,
        httpx.AsyncClient(verify=context, trust_env=False, timeout=30) as client,
    ):
        response = await client.get(cluster.url + "/version", extensions={"sni_hostname": "localhost"})
    assert response.status_code == 200
