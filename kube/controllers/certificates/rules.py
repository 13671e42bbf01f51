"""The validation rules of the built-in Kubernetes signers. Based on pkg/apis/certificates/helpers.go and the
page "Certificates and Certificate Signing Requests".
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from kube.api.types.certificates_v1 import CertificateSigningRequestStatus
from kube.base.wire.certificate_request import CertificateRequest

CLIENT: Final = "kubernetes.io/kube-apiserver-client"
KUBELET_CLIENT: Final = "kubernetes.io/kube-apiserver-client-kubelet"
KUBELET_SERVING: Final = "kubernetes.io/kubelet-serving"
LEGACY: Final = "kubernetes.io/legacy-unknown"

APPROVED: Final = "Approved"
DENIED: Final = "Denied"
FAILED: Final = "Failed"

_NODE_ORGANIZATIONS: Final = ("system:nodes",)
_NODE_USER_PREFIX: Final = "system:node:"
_WRONG_ORGANIZATION_MESSAGE: Final = "subject organization is not system:nodes"
_WRONG_COMMON_NAME_MESSAGE: Final = "subject common name does not begin with system:node:"
_EMAIL_SAN_MESSAGE: Final = "Email subjectAltNames are not allowed"
_URI_SAN_MESSAGE: Final = "URI subjectAltNames are not allowed"


def is_approved(status: CertificateSigningRequestStatus) -> bool:
    types = {condition.type for condition in status.conditions}
    return APPROVED in types and DENIED not in types


def validate_kubelet_client_csr(request: CertificateRequest, usages: Sequence[str]) -> str:
    """Returns the reason to reject a request for a kubelet client certificate, or an empty string."""
    return _first_failure_message(
        {
            _WRONG_ORGANIZATION_MESSAGE: request.organizations != _NODE_ORGANIZATIONS,
            "DNS subjectAltNames are not allowed": request.dns_names,
            _EMAIL_SAN_MESSAGE: request.emails,
            "IP subjectAltNames are not allowed": request.addresses,
            _URI_SAN_MESSAGE: request.uris,
            _WRONG_COMMON_NAME_MESSAGE: not request.common_name.startswith(_NODE_USER_PREFIX),
            **_check_key_usages(usages, "client auth"),
        }
    )


def validate_kubelet_serving_csr(request: CertificateRequest, usages: Sequence[str]) -> str:
    """Returns the reason to reject a request for a kubelet serving certificate, or an empty string."""
    return _first_failure_message(
        {
            _WRONG_ORGANIZATION_MESSAGE: request.organizations != _NODE_ORGANIZATIONS,
            "DNS or IP subjectAltName is required": not (request.dns_names or request.addresses),
            _EMAIL_SAN_MESSAGE: request.emails,
            _URI_SAN_MESSAGE: request.uris,
            **_check_key_usages(usages, "server auth"),
            _WRONG_COMMON_NAME_MESSAGE: not request.common_name.startswith(_NODE_USER_PREFIX),
        }
    )


def _check_key_usages(usages: Sequence[str], purpose: str) -> dict[str, object]:
    """Checks that ``usages`` are exactly "digital signature", ``purpose`` and, optionally, "key
    encipherment", which only RSA keys need. Returns a dict that maps the error message to whether the check
    failed.
    """
    required = {"digital signature", "key encipherment", purpose}
    fits = set(usages) in (required, required - {"key encipherment"})
    return {f"usages did not match [{' '.join(sorted(required))}]": not fits}


def _first_failure_message(faults: Mapping[str, object]) -> str:
    """Returns the message of the first failed check, or "". ``faults`` maps each message to whether its check
    failed.
    """
    return next((fault for fault, is_so in faults.items() if is_so), "")


def validate_client_csr(_: CertificateRequest, usages: Sequence[str]) -> str:
    for usage in usages:
        if usage not in ("digital signature", "key encipherment", "client auth"):
            return f"invalid usage for client certificate: {usage}"
    return "" if "client auth" in usages else "missing required usage for client certificate: client auth"


SIGNERS: Final[Mapping[str, Callable[[CertificateRequest, Sequence[str]], str]]] = frozendict(
    {
        CLIENT: validate_client_csr,
        KUBELET_CLIENT: validate_kubelet_client_csr,
        KUBELET_SERVING: validate_kubelet_serving_csr,
        LEGACY: lambda *_: "",
    }
)
"""Maps each signer name to a function that returns the reason to reject a request."""
