"""The cluster's public-key infrastructure: a certificate authority, the server's certificate, clients'
certificates.

Keys are ECDSA P-256 and come from the context's random source. All certificates of a cluster take a few
milliseconds. Names and organizations are kubeadm's (its page "PKI certificates and requirements"): a client's
common name is its user, its organizations are its groups.
"""

from collections.abc import Callable, Iterable
from datetime import UTC, datetime, timedelta
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import Any, Final

from cryptography import x509
from cryptography.hazmat.backends import default_backend
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID
from msgspec import Struct

from kube.base.chance import Chance
from kube.base.private_files import write_private
from kube.base.wire import certificate as certificates
from kube.base.wire import pem
from kube.base.wire.certificate_request import CertificateRequest

SERVER_NAMES: Final = (
    "localhost",
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
)
SERVER_ADDRESSES: Final = ("127.0.0.1", "::1")

CLUSTER: Final = "kubernetes"
FRONT_PROXY: Final = "front-proxy-ca"
"""The common names of a cluster's two authorities: for users and servers, and for proxies that name users."""

MASTERS: Final = "system:masters"
NODES: Final = "system:nodes"

_backend = default_backend()  # loaded now, since the first signature would load it while an event loop waits
IS_REPRODUCIBLE: Final = _backend.ecdsa_deterministic_supported()
"""Whether the library can sign as RFC 6979 says, which makes certificates and tokens reproducible from a seed."""

_PrivateKey = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey

_CURVE: Final = ec.SECP256R1()
_ORDER: Final = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
_ALWAYS: Final = (datetime(1970, 1, 1, tzinfo=UTC), datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC))
"""An authority is valid whatever the clock says (RFC 5280, 4.1.2.5), because its copies in kubeconfigs, pods and
nodes can't be replaced when it expires.
"""
_RENEWAL: Final = 0.8
"""The part of its lifetime after which a certificate is renewed."""
_LIFETIME: Final = timedelta(days=365)
_BACKDATE: Final = timedelta(days=1)
"""The allowed delay of other clocks: those of clients, and of control planes with the same authority."""
_REQUEST_BACKDATE: Final = timedelta(minutes=5)
_SHORT: Final = timedelta(hours=8)
"""Upstream's values for certificates that others ask for. Only longer ones end earlier by the backdate."""

_FLAGS: Final = (
    *("digital_signature", "content_commitment", "key_encipherment", "data_encipherment", "key_agreement"),
    *("key_cert_sign", "crl_sign", "encipher_only", "decipher_only"),
)
_USAGES: Final = {"signing": "digital_signature", "cert sign": "key_cert_sign"} | {
    flag.replace("_", " "): flag for flag in _FLAGS if flag != "key_cert_sign"
}
"""The flags of a key's usages, by their names in the certificates API."""
_PURPOSES: Final = {
    "any": ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE,
    "server auth": ExtendedKeyUsageOID.SERVER_AUTH,
    "client auth": ExtendedKeyUsageOID.CLIENT_AUTH,
    "code signing": ExtendedKeyUsageOID.CODE_SIGNING,
    "email protection": ExtendedKeyUsageOID.EMAIL_PROTECTION,
    "s/mime": ExtendedKeyUsageOID.EMAIL_PROTECTION,
    "ipsec end system": x509.ObjectIdentifier("1.3.6.1.5.5.7.3.5"),
    "ipsec tunnel": x509.ObjectIdentifier("1.3.6.1.5.5.7.3.6"),
    "ipsec user": x509.ObjectIdentifier("1.3.6.1.5.5.7.3.7"),
    "timestamping": ExtendedKeyUsageOID.TIME_STAMPING,
    "ocsp signing": ExtendedKeyUsageOID.OCSP_SIGNING,
    "microsoft sgc": x509.ObjectIdentifier("1.3.6.1.4.1.311.10.3.3"),
    "netscape sgc": x509.ObjectIdentifier("2.16.840.1.113730.4.1"),
}


class KeyPair(Struct, frozen=True):
    """A certificate and its private key, both PEM."""

    certificate: bytes
    key: bytes

    def __repr__(self) -> str:
        return f"KeyPair({len(self.certificate)} bytes of certificate)"

    def write(self, directory: Path, name: str) -> None:
        """Write ``NAME.crt`` and ``NAME.key``. Only the owner can ever read the key.

        Existing files are replaced atomically. Raises OSError.
        """
        write_private(directory / f"{name}.key", self.key)
        (directory / f"{name}.crt").write_bytes(self.certificate)


def is_due(certificate: bytes, now: float) -> bool:
    """Whether a certificate (PEM) is near its end, has expired, or is not valid yet."""
    found = certificates.read(pem.encoded_certificates(certificate)[0])
    return not 0 <= now - found.not_before < _RENEWAL * (found.not_after - found.not_before)


class RenewedPair:
    """A certificate that ``issue`` makes for a given time: at the first call, and again whenever it is due."""

    def __init__(self, issue: Callable[[float], KeyPair], now: Callable[[], float]) -> None:
        self._issue = issue
        self._now = now
        self._pair: KeyPair | None = None

    def __call__(self) -> KeyPair:
        now = self._now()
        if self._pair is None or is_due(self._pair.certificate, now):
            self._pair = self._issue(now)
        return self._pair


class CertificateAuthority:
    """Signs the certificates of a cluster. ``now``: seconds since the epoch. ``chance``: for serial numbers."""

    def __init__(self, pair: KeyPair, chance: Chance) -> None:
        """Use an existing authority. Raises ValueError if the PEM has neither an ECDSA nor an RSA key."""
        self._certificate = x509.load_pem_x509_certificate(pair.certificate)
        key = serialization.load_pem_private_key(pair.key, password=None)
        if not isinstance(key, _PrivateKey):
            raise ValueError("the certificate authority's key is neither ECDSA nor RSA")  # noqa: TRY004  # the file's fault
        self._key = key
        self._chance = chance
        self.pair = pair

    @classmethod
    def create(cls, now: float, chance: Chance, common_name: str = CLUSTER) -> "CertificateAuthority":  # noqa: ARG003  # callers pass it
        """A new authority. It does not expire."""
        name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])
        return cls(_self_signed(name, _private_key(chance), chance), chance)

    def renewed(self) -> "CertificateAuthority":
        """The authority with a certificate that does not expire. Name and key stay, so what it has signed stays valid."""
        return CertificateAuthority(
            _self_signed(self._certificate.subject, self._key, self._chance), self._chance
        )

    @property
    def certificate(self) -> bytes:
        """The authority's own certificate in PEM, which clients trust."""
        return self.pair.certificate

    def server(self, now: float, names: Iterable[str] = (), service_ip: str = "10.96.0.1") -> KeyPair:
        """The API server's certificate. ``names`` are additional host names or addresses."""
        wanted = dict.fromkeys((*SERVER_NAMES, *SERVER_ADDRESSES, service_ip, *names))
        alternatives = x509.SubjectAlternativeName([_general_name(name) for name in wanted if name])
        return self._issue("kube-apiserver", (), ExtendedKeyUsageOID.SERVER_AUTH, now, alternatives)

    def client(self, user: str, groups: Iterable[str], now: float) -> KeyPair:
        """A client's certificate. Raises ValueError for a name that X.509 cannot hold (over 64 characters)."""
        return self._issue(user, groups, ExtendedKeyUsageOID.CLIENT_AUTH, now)

    def admin(self, now: float) -> KeyPair:
        return self.client("kubernetes-admin", (MASTERS,), now)

    def scheduler(self, now: float) -> KeyPair:
        return self.client("system:kube-scheduler", (), now)

    def node(self, name: str, now: float) -> KeyPair:
        return self.client(f"system:node:{name}", (NODES,), now)

    def sign(self, request: CertificateRequest, usages: Iterable[str], seconds: int, now: float) -> bytes:
        """The certificate, PEM, that a signing request asks for. Raises ValueError for an unknown usage."""
        made, lifetime = datetime.fromtimestamp(int(now), UTC), timedelta(seconds=seconds)
        backdate = _REQUEST_BACKDATE
        end = made + (lifetime if lifetime < _SHORT else lifetime - backdate)
        flags, purposes = _usages(usages)
        content = request.content
        builder = (
            x509.CertificateBuilder()
            .subject_name(content.subject)
            .issuer_name(self._certificate.subject)
            .public_key(content.public_key())
            .serial_number(_serial(self._chance))
        )
        if flags is not None:
            builder = builder.add_extension(flags, critical=True)
        if purposes:
            builder = builder.add_extension(x509.ExtendedKeyUsage(purposes), critical=False)
        issuer = x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key())
        builder = builder.add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        builder = builder.add_extension(issuer, critical=False)
        if request.names is not None:
            builder = builder.add_extension(request.names, critical=False)
        signed = _signed(builder, made - backdate, min(end, self._certificate.not_valid_after_utc), self._key)
        return signed.public_bytes(serialization.Encoding.PEM)

    def _issue(
        self,
        common_name: str,
        organizations: Iterable[str],
        usage: x509.ObjectIdentifier,
        now: float,
        alternatives: x509.SubjectAlternativeName | None = None,
    ) -> KeyPair:
        key = _private_key(self._chance)
        subject = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, group) for group in organizations]
        subject.append(x509.NameAttribute(NameOID.COMMON_NAME, common_name))
        builder = (
            _builder(x509.Name(subject), key, self._chance)
            .issuer_name(self._certificate.subject)
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(_key_usage(sign_certificates=False), critical=True)
            .add_extension(x509.ExtendedKeyUsage([usage]), critical=False)
            .add_extension(
                x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), critical=False
            )
        )
        if alternatives is not None:
            builder = builder.add_extension(alternatives, critical=False)
        made = datetime.fromtimestamp(int(now), UTC)
        return _pair(_signed(builder, made - _BACKDATE, made + _LIFETIME, self._key), key)


def token_key(chance: Chance) -> bytes:
    """A new private key for the tokens of service accounts, in PEM."""
    return _private_key(chance).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def _private_key(chance: Chance) -> ec.EllipticCurvePrivateKey:
    """FIPS 186-5, A.2.1: 64 bits more than the order has make the bias negligible."""
    return ec.derive_private_key(int.from_bytes(chance.token(40), "big") % (_ORDER - 1) + 1, _CURVE)


def _self_signed(name: x509.Name, key: _PrivateKey, chance: Chance) -> KeyPair:
    builder = (
        _builder(name, key, chance)
        .issuer_name(name)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .add_extension(_key_usage(sign_certificates=True), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )
    return _pair(_signed(builder, *_ALWAYS, key), key)


def _builder(subject: x509.Name, key: _PrivateKey, chance: Chance) -> x509.CertificateBuilder:
    """A certificate that still lacks its issuer and its period of validity."""
    builder = x509.CertificateBuilder().subject_name(subject).public_key(key.public_key())
    return builder.serial_number(_serial(chance))


def _signed(
    builder: x509.CertificateBuilder, begin: datetime, end: datetime, key: _PrivateKey
) -> x509.Certificate:
    """The library accepts only the class that had the name ``datetime`` at its first signature. If a test had frozen
    the date then, that is a subclass, also after the test.
    """
    deterministic = True if IS_REPRODUCIBLE and isinstance(key, ec.EllipticCurvePrivateKey) else None
    kinds: tuple[Any, ...] = (datetime, *datetime.__subclasses__())
    errors = []
    for kind in kinds:
        try:
            first, last = (kind(*each.timetuple()[:6]) for each in (begin, end))
            dated = builder.not_valid_before(first).not_valid_after(last)
            return dated.sign(key, hashes.SHA256(), ecdsa_deterministic=deterministic)
        except TypeError as error:
            errors.append(error)
    raise errors[0]


def _serial(chance: Chance) -> int:
    """Serials are positive and have at most 159 bits (RFC 5280)."""
    return chance.getrandbits(158) | 1


def _key_usage(*, sign_certificates: bool) -> x509.KeyUsage:
    return _flags("digital_signature", *(("key_cert_sign", "crl_sign") if sign_certificates else ()))


def _flags(*names: str) -> x509.KeyUsage:
    """The last two flags mean nothing without ``key_agreement``, and the library refuses them."""
    known = _FLAGS if "key_agreement" in names else _FLAGS[:-2]
    return x509.KeyUsage(**{name: name in names and name in known for name in _FLAGS})


def _usages(usages: Iterable[str]) -> tuple[x509.KeyUsage | None, list[x509.ObjectIdentifier]]:
    """The two extensions for usages of the certificates API. A certificate without flags has no extension for them,
    because an empty one is not valid. Raises ValueError.
    """
    known = tuple(usages)
    if unknown := [usage for usage in known if usage not in _USAGES and usage not in _PURPOSES]:
        raise ValueError(f"unrecognized usage values: {unknown}")
    flags = [_USAGES[usage] for usage in known if usage in _USAGES]
    purposes = {_PURPOSES[usage]: None for usage in known if usage in _PURPOSES}
    return _flags(*flags) if flags else None, sorted(purposes, key=lambda purpose: purpose.dotted_string)


def _general_name(name: str) -> x509.GeneralName:
    address = _address(name)
    return x509.DNSName(name) if address is None else x509.IPAddress(address)


def _address(name: str) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address(name)
    except ValueError:
        return None


def _pair(certificate: x509.Certificate, key: _PrivateKey) -> KeyPair:
    # fabric8 takes a key for RSA unless its label is EC PRIVATE KEY, which client-go writes too.
    is_ec = isinstance(key, ec.EllipticCurvePrivateKey)
    form = serialization.PrivateFormat.TraditionalOpenSSL if is_ec else serialization.PrivateFormat.PKCS8
    return KeyPair(
        certificate.public_bytes(serialization.Encoding.PEM),
        key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption()),
    )
