"""Hashes pod templates. Equal templates get equal hashes unless the collision count differs."""

import hashlib
from typing import Any

from kube.apimachinery import serializer
from kube.base.chance import SAFE_ALPHABET


def encode_to_name_safe_chars(text: str) -> str:
    """Maps each character into the alphabet that is used for generated names."""
    return "".join(SAFE_ALPHABET[ord(char) % len(SAFE_ALPHABET)] for char in text)


def template_hash(template: Any, collision_count: int | None) -> str:
    """Returns a hash of up to ten characters for names and labels. It has the same format as upstream's, but
    different values.
    """
    digest = hashlib.blake2b(serializer.encode(template), digest_size=4)
    if collision_count is not None:
        digest.update(collision_count.to_bytes(8, "little", signed=True))
    return encode_to_name_safe_chars(str(int.from_bytes(digest.digest(), "big")))
