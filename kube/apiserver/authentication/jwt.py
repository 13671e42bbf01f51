"""Signs and verifies JSON Web Tokens, and converts public keys to and from JSON Web Keys.

Source of the semantics: RFC 7515 (compact serialization), RFC 7517 and 7518 (keys and algorithms). Key IDs
follow upstream's pkg/serviceaccount/jwt.go.
"""

from base64 import b64decode, urlsafe_b64encode
from collections.abc import Iterable, Iterator, Mapping
from hashlib import sha256
from typing import Any, Final

import msgspec
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature, encode_dss_signature
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_pem_private_key
from msgspec import Struct

from kube.apiserver.pki import HAS_DETERMINISTIC_ECDSA

AnyPublicKey = rsa.RSAPublicKey | ec.EllipticCurvePublicKey

_HASHES: Final[Mapping[str, hashes.HashAlgorithm]] = frozendict(
    {
        "256": hashes.SHA256(),
        "384": hashes.SHA384(),
        "512": hashes.SHA512(),
    }
)
_CURVES: Final = frozendict(
    {
        "secp256r1": ("P-256", "ES256"),
        "secp384r1": ("P-384", "ES384"),
        "secp521r1": ("P-521", "ES512"),
    }
)
"""Maps each curve to its JWK name and its signing algorithm."""
_CURVES_BY_NAME: Final = frozendict(
    {"P-256": ec.SECP256R1(), "P-384": ec.SECP384R1(), "P-521": ec.SECP521R1()}
)
ALGORITHMS: Final = ("RS256", "RS384", "RS512", "ES256", "ES384", "ES512", "PS256", "PS384", "PS512")


class SignatureError(Exception):
    """The signature is not valid for the key."""


class JwtHeader(Struct, frozen=True):
    alg: str
    kid: str | None = None


class ParsedJwt(Struct, frozen=True):
    """A parsed JWT whose signature has not been verified yet. ``payload`` holds its claims as JSON."""

    header: JwtHeader
    payload: bytes
    signed: bytes
    signature: bytes


_header: Final = msgspec.json.Decoder(JwtHeader)


def parse_jwt(text: str) -> ParsedJwt | None:
    """Parses a JWT without verifying it. Returns None if the string is not a JWT."""
    try:
        header, payload, signature = map(_base64url_decode, text.split(".", 3))
        return ParsedJwt(_header.decode(header), payload, text.rpartition(".")[0].encode(), signature)
    except ValueError, msgspec.DecodeError:
        return None


class VerifyingKey:
    """A public key that verifies service account tokens.

    As upstream, ``key_id`` defaults to the SHA-256 digest of the key.
    """

    def __init__(self, key: AnyPublicKey, key_id: str = "") -> None:
        self.key = key
        self.key_id = key_id or _base64url_encode(
            sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).digest()
        )
        self.algorithm = "RS256" if isinstance(key, rsa.RSAPublicKey) else _CURVES[key.curve.name][1]

    def verify(self, token: ParsedJwt) -> None:
        """Raises SignatureError."""
        algorithm = token.header.alg
        digest = _HASHES.get(algorithm[2:])
        try:
            if digest is None:
                raise InvalidSignature
            if isinstance(self.key, ec.EllipticCurvePublicKey):
                if algorithm != self.algorithm:
                    raise InvalidSignature
                self.key.verify(_ecdsa_signature_to_der(token.signature), token.signed, ec.ECDSA(digest))
            else:
                self.key.verify(token.signature, token.signed, _rsa_padding(algorithm, digest), digest)
        except InvalidSignature:
            raise SignatureError("go-jose/go-jose: error in cryptographic primitive") from None

    def to_jwk(self) -> dict[str, str]:
        """Returns the key as a JSON Web Key."""
        about = {"use": "sig", "kty": "RSA", "kid": self.key_id, "alg": self.algorithm}
        if isinstance(self.key, rsa.RSAPublicKey):
            numbers = self.key.public_numbers()
            return {**about, "n": _encode_jwk_integer(numbers.n), "e": _encode_jwk_integer(numbers.e)}
        point, size = self.key.public_numbers(), (self.key.curve.key_size + 7) // 8
        about |= {"kty": "EC", "crv": _CURVES[self.key.curve.name][0]}
        return {**about, "x": _encode_jwk_integer(point.x, size), "y": _encode_jwk_integer(point.y, size)}


def keys_from_jwks(documents: Iterable[Mapping[str, Any]]) -> Iterator[VerifyingKey]:
    """Yields the RSA and EC signing keys of a JSON Web Key Set and skips all other keys. Raises ValueError."""
    for document in documents:
        if document.get("use") == "enc":
            continue
        key: AnyPublicKey
        if document.get("kty") == "RSA":
            key = rsa.RSAPublicNumbers(
                _decode_jwk_integer(document, "e"), _decode_jwk_integer(document, "n")
            ).public_key()
        elif document.get("kty") == "EC" and document.get("crv") in _CURVES_BY_NAME:
            curve = _CURVES_BY_NAME[document["crv"]]
            x, y = _decode_jwk_integer(document, "x"), _decode_jwk_integer(document, "y")
            key = ec.EllipticCurvePublicNumbers(x, y, curve).public_key()
        else:
            continue
        yield VerifyingKey(key, str(document.get("kid") or ""))


def _decode_jwk_integer(document: Mapping[str, Any], name: str) -> int:
    return int.from_bytes(_base64url_decode(str(document.get(name, ""))), "big")


class SigningKey:
    """A private key, RSA or ECDSA, that signs service account tokens."""

    def __init__(self, pem: bytes) -> None:
        """Raises ValueError if the key is neither RSA nor ECDSA."""
        key = load_pem_private_key(pem, password=None)
        if not isinstance(key, rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey):
            raise ValueError("the key is neither an RSA nor an ECDSA key")  # noqa: TRY004  # bad file content, not a caller's type error
        self._key = key
        self.public = VerifyingKey(key.public_key())
        self._header = _base64url_encode(
            _encode_json({"alg": self.public.algorithm, "kid": self.public.key_id})
        )

    def sign(self, claims: Any) -> str:
        """Returns a signed JWT. ``claims`` is a mapping or a Struct."""
        signed = f"{self._header}.{_base64url_encode(_encode_json(claims))}"
        return f"{signed}.{_base64url_encode(self._sign_bytes(signed.encode()))}"

    def _sign_bytes(self, data: bytes) -> bytes:
        digest = _HASHES[self.public.algorithm[2:]]
        if isinstance(self._key, rsa.RSAPrivateKey):
            return self._key.sign(data, padding.PKCS1v15(), digest)
        size = (self._key.curve.key_size + 7) // 8
        numbers = decode_dss_signature(
            self._key.sign(data, ec.ECDSA(digest, deterministic_signing=HAS_DETERMINISTIC_ECDSA))
        )
        return b"".join(number.to_bytes(size, "big") for number in numbers)


def verify_signature(token: ParsedJwt, keys: Iterable[VerifyingKey]) -> None:
    """Verifies the signature against every key that matches the token's key ID. Raises SignatureError."""
    key_id = token.header.kid
    problem = SignatureError("invalid signature, no keys found")
    for key in keys:
        if not key_id or key_id == key.key_id:
            try:
                return key.verify(token)
            except SignatureError as error:
                problem = error
    raise problem


def _rsa_padding(algorithm: str, digest: hashes.HashAlgorithm) -> padding.AsymmetricPadding:
    if algorithm.startswith("PS"):
        return padding.PSS(padding.MGF1(digest), padding.PSS.AUTO)
    if algorithm.startswith("RS"):
        return padding.PKCS1v15()
    raise InvalidSignature


def _ecdsa_signature_to_der(signature: bytes) -> bytes:
    half = len(signature) // 2
    return encode_dss_signature(
        int.from_bytes(signature[:half], "big"), int.from_bytes(signature[half:], "big")
    )


def _encode_json(document: Any) -> bytes:
    return msgspec.json.encode(document, order="sorted")


def _base64url_encode(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()


def _base64url_decode(text: str) -> bytes:
    return b64decode(text + "=" * (-len(text) % 4), "-_", validate=True)


def _encode_jwk_integer(value: int, size: int = 0) -> str:
    return _base64url_encode(value.to_bytes(size or (value.bit_length() + 7) // 8, "big"))
