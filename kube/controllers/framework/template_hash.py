"""Names for pod templates. Equal templates get equal names, unless the collision count differs."""

import hashlib
from typing import Any

from kube.apimachinery import serializer
from kube.base.chance import SAFE_ALPHABET


def safe_encode(text: str) -> str:
    """Replace each character by one of the alphabet for generated names."""
    return "".join(SAFE_ALPHABET[ord(char) % len(SAFE_ALPHABET)] for char in text)


def template_hash(template: Any, collision_count: int | None) -> str:
    """Up to ten characters for names and labels. Kubernetes computes other values of the same form."""
    digest = hashlib.blake2b(serializer.encode(template), digest_size=4)
    if collision_count is not None:
        digest.update(collision_count.to_bytes(8, "little", signed=True))
    return safe_encode(str(int.from_bytes(digest.digest(), "big")))
