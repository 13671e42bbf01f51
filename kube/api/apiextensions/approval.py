"""CRDs in Kubernetes' own API groups need an annotation that links to their approval.

Source of the semantics: apiextensions-apiserver's pkg/apihelpers and pkg/controller/apiapproval.
"""

from typing import Final
from urllib.parse import urlsplit

from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.apimachinery.gofmt import quote

API_APPROVED_ANNOTATION: Final = "api-approved.kubernetes.io"
_PROTECTED_API_GROUPS: Final = ("k8s.io", "kubernetes.io")
_APPROVAL_REQUIRED_MESSAGE: Final = (
    f"protected groups must have approval annotation {quote(API_APPROVED_ANNOTATION)}"
)
_MORE_INFO_MESSAGE: Final = "see https://github.com/kubernetes/enhancements/pull/1111"


def get_approval_status(crd: CustomResourceDefinition) -> tuple[str, str]:
    """Returns the reason and message of the KubernetesAPIApprovalPolicyConformant condition, or empty strings
    for unprotected groups.
    """
    if not f".{crd.spec.group}".endswith(tuple(f".{group}" for group in _PROTECTED_API_GROUPS)):
        return "", ""
    value = crd.metadata.annotations.get(API_APPROVED_ANNOTATION, "")
    if not value:
        return "MissingAnnotation", f"{_APPROVAL_REQUIRED_MESSAGE}, {_MORE_INFO_MESSAGE}"
    if value.startswith("unapproved"):
        return "UnapprovedAnnotation", f"not approved: {quote(value)}"
    if _is_valid_url(value):
        return "ApprovedAnnotation", f"approved in {value}"
    return (
        "InvalidAnnotation",
        f'{_APPROVAL_REQUIRED_MESSAGE} with either a URL or a reason starting with "unapproved", {_MORE_INFO_MESSAGE}',
    )


def _is_valid_url(text: str) -> bool:
    try:
        parts = urlsplit(text)
    except ValueError:
        return False
    return bool(parts.scheme and parts.netloc)
