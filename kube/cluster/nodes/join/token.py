"""The join token: a Kubernetes bootstrap token plus the hash of the cluster's CA, in the format of kubeadm's
``--discovery-token-ca-cert-hash``.
"""

import re
from hashlib import sha256
from typing import Final, NamedTuple, Self

from kube.base.chance import SeededRandom
from kube.base.wire import certificate as x509
from kube.base.wire import pem

ID: Final = re.compile(r"[a-z0-9]{6}")
_TOKEN: Final = re.compile(r"([a-z0-9]{6})\.([a-z0-9]{16})(?:@(.*))?")
_HASH: Final = re.compile(r"sha256:[0-9a-f]{64}")
_ALPHABET: Final = "abcdefghijklmnopqrstuvwxyz0123456789"


class JoinToken(NamedTuple):
    """A token of the form ``ID.SECRET@sha256:HASH``. The part before the @ is a kubeadm bootstrap token."""

    id: str
    secret: str
    authority: str

    def __str__(self) -> str:
        return f"{self.bearer_token}@{self.authority}"

    @property
    def bearer_token(self) -> str:
        """The bearer token for the API server."""
        return f"{self.id}.{self.secret}"

    @classmethod
    def new(cls, ca: str, rng: SeededRandom) -> Self:
        return cls(_random_string(6, rng), _random_string(16, rng), ca)

    @classmethod
    def parse(cls, text: str, ca: str = "") -> Self:
        """Parses a token. ``ca`` is the CA hash to use if the token does not include one. Raises ValueError."""
        found = _TOKEN.fullmatch(text.strip())
        if found is None:
            raise ValueError(
                "it does not have the form ID.SECRET@sha256:HASH, so a part is missing or mistyped; copy the command "
                "that kube token create has printed"
            )
        ca = (found[3] or ca).lower()
        if not ca:
            raise ValueError(
                "it lacks the hash of the cluster's certificate authority; copy the whole token, or add "
                "--discovery-token-ca-cert-hash"
            )
        if not _HASH.fullmatch(ca):
            raise ValueError(f"{ca!r} is not a hash; write it as sha256: and 64 hexadecimal digits")
        return cls(found[1], found[2], ca)


def _random_string(count: int, rng: SeededRandom) -> str:
    """Returns ``count`` random characters. They are drawn from a 256-bit number, so the modulo bias is negligible."""
    number, letters = int.from_bytes(rng.token(32), "big"), []
    for _ in range(count):
        number, index = divmod(number, len(_ALPHABET))
        letters.append(_ALPHABET[index])
    return "".join(letters)


def ca_cert_hashes(certificates: bytes) -> tuple[str, ...]:
    """Returns the public key hash (RFC 7469) of each certificate in a PEM file. Raises ValueError."""
    keys = [x509.read(each).public_key for each in pem.certificates_to_der(certificates)]
    return tuple(f"sha256:{sha256(key).hexdigest()}" for key in keys)
