"""Converts kube-apiserver's stored values to this server's format, so that a real cluster's etcd can be read.

Upstream stores most built-in kinds as protobuf. It stores CRDs as v1beta1 JSON, although it serves only v1.
The conversion follows pkg/apis/apiextensions/v1/conversion.go in apiextensions-apiserver.
"""

from typing import Any, Final

import msgspec

from kube.api.protobuf import protobuf_to_json
from kube.api.protobuf.messages import MAGIC
from kube.apimachinery.serializer import DecodeError

_SHARED_VERSION_FIELDS: Final = ("subresources", "additionalPrinterColumns", "selectableFields")
"""In v1beta1, these fields are at the top level of the spec if they are equal in all versions."""


def kube_apiserver_value_to_json(value: bytes) -> bytes:
    """Converts a value that kube-apiserver stored to JSON in a served API version. Raises DecodeError."""
    if value.startswith(b"k8s:enc:"):
        provider = value.split(b":", 3)[2][:20].decode(errors="replace")
        raise DecodeError(
            f"the value is encrypted with {provider}: pass --encryption-provider-config with its key"
        )
    if value.startswith(MAGIC):
        value = protobuf_to_json(value, len(value))
    try:
        tree = msgspec.json.decode(value, type=dict[str, Any])
        match tree.get("apiVersion"):
            case "apiextensions.k8s.io/v1beta1":
                _convert_v1beta1_crd_spec_to_v1(tree["spec"])
            case "apiregistration.k8s.io/v1beta1" | "admissionregistration.k8s.io/v1beta1":
                """Only the apiVersion needs to change, because v1beta1 has the same fields as v1."""
            case _:
                return value
    except (msgspec.DecodeError, RecursionError, LookupError, TypeError, AttributeError) as error:
        raise DecodeError(f"cannot convert the value: {error}") from None
    return msgspec.json.encode(tree | {"apiVersion": tree["apiVersion"].removesuffix("beta1")})


def _convert_v1beta1_crd_spec_to_v1(spec: dict[str, Any]) -> None:
    shared: dict[str, Any] = {name: spec.pop(name) for name in _SHARED_VERSION_FIELDS if name in spec}
    if "validation" in spec:
        shared["schema"] = spec.pop("validation")
    versions = spec.get("versions") or [{"name": spec["version"], "served": True, "storage": True}]
    spec["versions"] = [version | shared for version in versions]
    for version in spec["versions"]:
        for column in version.get("additionalPrinterColumns", ()):
            column["jsonPath"] = column["JSONPath"]
    spec.setdefault("preserveUnknownFields", True)
    conversion = spec.get("conversion", {})
    if "webhookClientConfig" in conversion:
        conversion["webhook"] = {
            "clientConfig": conversion["webhookClientConfig"],
            "conversionReviewVersions": conversion.get("conversionReviewVersions", ["v1beta1"]),
        }
