"""Encrypts values in the store, in upstream's formats, so that a real API server could read them.

The behavior follows k8s.io/apiserver/pkg/storage/value and its `encrypt` subpackage.
"""

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.padding import PKCS7

from kube.apimachinery.serializer import DecodeError

Random = Callable[[int], bytes]
"""A function that returns the given number of random bytes."""

_ENCRYPTED_VALUE_PREFIX: Final = b"k8s:enc:"
_TOO_SHORT_MESSAGE: Final = "the stored data was shorter than the required size"
_AES_BLOCK_BYTES: Final = 16
_GCM_NONCE_BYTES: Final = 12


class _CipherScheme(NamedTuple):
    """A cipher's two functions. `seal` encrypts (secret, plaintext, storage key, random source), and `unseal`
    decrypts (secret, ciphertext, storage key).
    """

    seal: Callable[[bytes, bytes, bytes, Random], bytes]
    unseal: Callable[[bytes, bytes, bytes], bytes]


def _encrypt_cbc(secret: bytes, text: bytes, _: bytes, random: Random) -> bytes:
    vector, padder = random(_AES_BLOCK_BYTES), PKCS7(8 * _AES_BLOCK_BYTES).padder()
    encryptor = Cipher(algorithms.AES(secret), modes.CBC(vector)).encryptor()
    return vector + encryptor.update(padder.update(text) + padder.finalize()) + encryptor.finalize()


def _decrypt_cbc(secret: bytes, sealed: bytes, _: bytes) -> bytes:
    if len(sealed) < _AES_BLOCK_BYTES:
        raise DecodeError(_TOO_SHORT_MESSAGE)
    if len(sealed) % _AES_BLOCK_BYTES:
        raise DecodeError("the stored data is not a multiple of the block size")
    decryptor = Cipher(algorithms.AES(secret), modes.CBC(sealed[:_AES_BLOCK_BYTES])).decryptor()
    padded, remover = (
        decryptor.update(sealed[_AES_BLOCK_BYTES:]) + decryptor.finalize(),
        PKCS7(8 * _AES_BLOCK_BYTES).unpadder(),
    )
    try:
        return remover.update(padded) + remover.finalize()
    except ValueError:
        raise DecodeError("invalid padding on input") from None


def _encrypt_gcm(secret: bytes, text: bytes, key: bytes, random: Random) -> bytes:
    nonce = random(_GCM_NONCE_BYTES)
    return nonce + AESGCM(secret).encrypt(nonce, text, key)


def _decrypt_gcm(secret: bytes, sealed: bytes, key: bytes) -> bytes:
    if len(sealed) < _GCM_NONCE_BYTES:
        raise DecodeError(_TOO_SHORT_MESSAGE)
    try:
        return AESGCM(secret).decrypt(sealed[:_GCM_NONCE_BYTES], sealed[_GCM_NONCE_BYTES:], key)
    except InvalidTag:
        raise DecodeError("cipher: message authentication failed") from None


def _encrypt_secretbox(secret: bytes, text: bytes, _: bytes, random: Random) -> bytes:
    from nacl.secret import SecretBox  # noqa: PLC0415  # lazy import: optional dependency

    return bytes(SecretBox(secret).encrypt(text, random(SecretBox.NONCE_SIZE)))


def _decrypt_secretbox(secret: bytes, sealed: bytes, _: bytes) -> bytes:
    from nacl.exceptions import CryptoError  # noqa: PLC0415  # lazy import: optional dependency
    from nacl.secret import SecretBox  # noqa: PLC0415  # lazy import: optional dependency

    if len(sealed) < SecretBox.NONCE_SIZE + SecretBox.MACBYTES:
        raise DecodeError(_TOO_SHORT_MESSAGE)
    try:
        return bytes(SecretBox(secret).decrypt(sealed))
    except CryptoError:
        raise DecodeError("output array was not large enough for encryption") from None


def _decrypt_identity(_: bytes, stored: bytes, __: bytes) -> bytes:
    if stored.startswith(_ENCRYPTED_VALUE_PREFIX):
        raise DecodeError("identity transformer tried to read encrypted data")
    return stored


SCHEMES: Final = {
    "aescbc": _CipherScheme(_encrypt_cbc, _decrypt_cbc),
    "aesgcm": _CipherScheme(_encrypt_gcm, _decrypt_gcm),
    "secretbox": _CipherScheme(_encrypt_secretbox, _decrypt_secretbox),
    "identity": _CipherScheme(lambda _, text, __, ___: text, _decrypt_identity),
}


class EncryptionKey(NamedTuple):
    """An encryption key. The key of the `identity` provider has no secret and leaves values unencrypted."""

    scheme: str
    name: str = ""
    secret: bytes = b""

    @property
    def prefix(self) -> bytes:
        """The prefix of every stored value that was encrypted with this key."""
        return b"" if self.scheme == "identity" else f"k8s:enc:{self.scheme}:v1:{self.name}:".encode()


class EncryptionTransformer:
    """Encrypts values with the first key, and decrypts them with whichever key matches."""

    def __init__(self, keys: Sequence[EncryptionKey], random: Random) -> None:
        self._keys = keys
        self._random = random

    def to_storage(self, text: bytes, key: bytes) -> bytes:
        """Returns the encrypted value. `key` is the value's key in the store."""
        first = self._keys[0]
        return first.prefix + SCHEMES[first.scheme].seal(first.secret, text, key, self._random)

    def from_storage(self, stored: bytes, key: bytes) -> tuple[bytes, bool]:
        """Decrypts a stored value. Returns the plaintext, and whether the value was encrypted with the first
        configured key, which new writes use. Raises DecodeError.
        """
        wrong: DecodeError | None = None
        for index, each in enumerate(self._keys):
            if not stored.startswith(each.prefix):
                continue
            try:
                text = SCHEMES[each.scheme].unseal(each.secret, stored[len(each.prefix) :], key)
            except DecodeError as error:
                wrong = wrong if each.scheme == "identity" else error
            else:
                return text, index == 0
        raise wrong or DecodeError("no matching prefix found")
