"""Converts what kube-apiserver stores to what this server stores, so that the etcd of a real cluster can be read.

Upstream stores most built-in kinds as protobuf, and CRDs as JSON of v1beta1, which it no longer serves. Source of
the conversion: apiextensions-apiserver's pkg/apis/apiextensions/v1/conversion.go.
"""

from typing import Any, Final

import msgspec

from kube.api.protobuf import protobuf_to_json
from kube.api.protobuf.messages import MAGIC
from kube.apimachinery.serializer import DecodeError

_OF_ALL_VERSIONS: Final = ("subresources", "additionalPrinterColumns", "selectableFields")
"""v1beta1 has them in the spec if they are equal in all versions."""


def as_served(value: bytes) -> bytes:
    """The JSON of a stored value. Raises DecodeError."""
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
                _convert_crd_spec(tree["spec"])
            case "apiregistration.k8s.io/v1beta1":
                """It has the fields of v1."""
            case _:
                return value
    except (msgspec.DecodeError, RecursionError, LookupError, TypeError, AttributeError) as error:
        raise DecodeError(f"cannot convert the value: {error}") from None
    return msgspec.json.encode(tree | {"apiVersion": tree["apiVersion"].removesuffix("beta1")})


def _convert_crd_spec(spec: dict[str, Any]) -> None:
    shared: dict[str, Any] = {name: spec.pop(name) for name in _OF_ALL_VERSIONS if name in spec}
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
