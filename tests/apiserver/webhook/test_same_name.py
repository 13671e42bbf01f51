"""Server certificates that have the subject of their CA, and no key identifiers, as Helm's genSignedCert makes them."""

import asyncio
import ssl
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from kube.apiserver.webhook.same_name import connect_with_retry
from kube.apiserver.webhook.tls import TlsConfig, create_context
from kube.base.wire import pem

NAME = x509.Name.from_rfc4514_string("CN=hook")
CA = x509.BasicConstraints(ca=True, path_length=None)


def issue(key, signer, *extensions, days=1):
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(
        NAME, NAME, key.public_key(), x509.random_serial_number(), now - timedelta(9), now + timedelta(days)
    )
    for each in extensions:
        builder = builder.add_extension(each, critical=False)
    return builder.sign(signer, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


async def call(*, is_signed_by_ca=True, host="hook", days=1, ca_days=1, ca_extensions=(CA,)):
    ca_key, key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
    names = x509.SubjectAlternativeName([x509.DNSName(host)])
    serving = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    pem.load_cert_chain_from_pem(
        serving,
        issue(key, ca_key if is_signed_by_ca else key, names, days=days),
        key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        ),
    )
    context = create_context(TlsConfig(ca=issue(ca_key, ca_key, *ca_extensions, days=ca_days)))

    def greet(_, writer):
        writer.write(b"hello")
        writer.close()

    async with await asyncio.start_server(greet, "127.0.0.1", 0, ssl=serving) as server:
        address = server.sockets[0].getsockname()
        reader, writer = await connect_with_retry(
            lambda: asyncio.open_connection(*address, ssl=context, server_hostname="hook")
        )
        greeting = await reader.read()
        writer.close()
        await writer.wait_closed()
        return greeting


async def test_a_certificate_with_the_name_of_its_ca_is_accepted():
    assert await call() == b"hello"


@pytest.mark.parametrize(
    "flaw",
    [
        {"is_signed_by_ca": False},
        {"host": "other"},
        {"days": -1},
        {"ca_days": -1},
        {"ca_extensions": ()},
        {"ca_extensions": (x509.BasicConstraints(ca=False, path_length=None),)},
        {"ca_extensions": (CA, x509.NameConstraints([x509.DNSName("other")], None))},
    ],
)
async def test_such_a_certificate_is_refused_for_any_other_flaw(flaw):
    with pytest.raises(ssl.SSLCertVerificationError):
        await call(**flaw)
