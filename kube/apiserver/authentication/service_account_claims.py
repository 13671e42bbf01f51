"""The claims of service account tokens, and the issuer that signs them.

Source of the semantics: pkg/serviceaccount/claims.go; KEP-1205 (bound tokens), KEP-4193 (node and credential id).
"""

from typing import Final

from msgspec import Struct, field

from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.authentication.interface import service_account_username
from kube.apiserver.authentication.jwt import SigningKey, VerifyingKey

DEFAULT_ISSUER: Final = "https://kubernetes.default.svc.cluster.local"
"""The default issuer that kubeadm configures."""
POD_TOKEN_SECONDS: Final = 3607
"""The lifetime in seconds of a pod's default token. The unusual value tells the TokenRequest handler to
extend the token's validity.
"""
ATTESTED_GROUPS: Final = "admissionReviewAPIGroups"
"""A key in an admission webhook token's ``attestations``. It limits the token to reviews of one API group."""


class ClaimReference(Struct, frozen=True, omit_defaults=True):
    name: str = ""
    uid: str = ""

    @classmethod
    def from_metadata(cls, meta: ObjectMeta) -> ClaimReference:
        return cls(meta.name, meta.uid)


class TokenBinding(Struct, frozen=True, omit_defaults=True, kw_only=True):
    """The private ``kubernetes.io`` claims: the service account and the objects that the token is bound to."""

    namespace: str = ""
    serviceaccount: ClaimReference = ClaimReference()
    pod: ClaimReference | None = None
    secret: ClaimReference | None = None
    node: ClaimReference | None = None
    """The node that the token is bound to. In a pod's token, this is the pod's node, and deleting that node
    leaves the token valid.
    """
    validatingwebhookconfiguration: ClaimReference | None = None
    mutatingwebhookconfiguration: ClaimReference | None = None
    attestations: dict[str, tuple[str, ...]] | None = None
    warnafter: float | None = None


class Claims(Struct, frozen=True, kw_only=True):
    issuer: str = field(default="", name="iss")
    subject: str = field(default="", name="sub")
    audiences: tuple[str, ...] | str = field(default=(), name="aud")
    expires: float | None = field(default=None, name="exp")
    not_before: float | None = field(default=None, name="nbf")
    issued_at: float | None = field(default=None, name="iat")
    id: str = field(default="", name="jti")
    binding: TokenBinding = field(default=TokenBinding(), name="kubernetes.io")


class TokenIssuer:
    """Signs service account tokens. ``audiences`` are the default audiences. ``other_keys`` are additional
    keys for verifying tokens. ``max_seconds`` is the maximum token lifetime, or 0 for no limit.
    """

    def __init__(
        self,
        key: SigningKey,
        issuer: str = DEFAULT_ISSUER,
        audiences: tuple[str, ...] = (),
        *,
        other_keys: tuple[VerifyingKey, ...] = (),
        max_seconds: int = 0,
    ) -> None:
        self.key = key
        others = {each.key_id: each for each in other_keys if each.key_id != key.public.key_id}
        self.keys = (key.public, *others.values())
        self.max_seconds = max_seconds
        self.issuer = issuer
        self.audiences = audiences or (issuer,)

    def issue(
        self, binding: TokenBinding, audiences: tuple[str, ...], now: float, seconds: int, token_id: str
    ) -> str:
        """Returns a signed token for the binding's service account that expires after ``seconds``."""
        return self.key.sign(
            {
                "iss": self.issuer,
                "sub": service_account_username(binding.namespace, binding.serviceaccount.name),
                "aud": audiences,
                "exp": int(now) + seconds,
                "nbf": int(now),
                "iat": int(now),
                "jti": token_id,
                "kubernetes.io": binding,
            }
        )
