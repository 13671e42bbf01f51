"""Encodes AdmissionReview requests and decodes webhook responses. Does no I/O.

Source of the semantics: k8s.io/apiserver/pkg/admission/plugin/webhook/request.
"""

from collections.abc import Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.types.admission_v1 import AdmissionResponse, AdmissionReview
from kube.apimachinery.errors import ApiError
from kube.apimachinery.gofmt import quote
from kube.apimachinery.json.body_limits import enforce_body_limits
from kube.apimachinery.json.text import JsonSyntaxError, JsonTree, json_type_name, parse_json
from kube.apimachinery.meta.v1 import Status
from kube.apimachinery.serializer import DecodeError, TypeMeta, decode, encode, peek_type_meta
from kube.apiserver.admission.versions import VersionedAdmissionRequest
from kube.apiserver.webhook.review import VERSIONS
from kube.base.concurrency.cost import charge_loop_work_budget

GROUP: Final = "admission.k8s.io"


class ReviewError(ValueError):
    """A webhook's response is not a valid AdmissionReview for the request."""


class ReviewResult(Struct, frozen=True):
    response: AdmissionResponse
    patch: list[JsonTree]


def negotiate_version(accepted: Sequence[str]) -> str:
    """Returns the first AdmissionReview version that both sides support. Raises ReviewError."""
    for version in accepted:
        if version in VERSIONS:
            return version
    raise ReviewError(
        "could not create admission objects: webhook does not accept known AdmissionReview versions (v1, v1beta1)"
    )


def encode_review_request(versioned: VersionedAdmissionRequest, *, version: str, uid: str) -> bytes:
    request = replace(
        versioned.admission_request,
        uid=uid,
        object=versioned.encoded_object,
        old_object=versioned.encoded_old_object,
    )
    return encode(AdmissionReview(api_version=f"{GROUP}/{version}", request=request))


def decode_review_response(data: bytes, *, version: str, uid: str, mutating: bool) -> ReviewResult:
    """Decodes and validates the response to the request with the given `uid`. Raises ReviewError."""
    charge_loop_work_budget(2 * len(data))
    try:
        enforce_body_limits(data)
        meta = peek_type_meta(data)
        if unexpected := _check_response_kind(meta, version):
            raise DecodeError(unexpected)
        response = decode(AdmissionReview, data).response
        if response is not None:
            enforce_body_limits(response.patch)
    except (DecodeError, ApiError) as error:
        raise ReviewError(f"failed to call webhook: {error}") from None
    complaint = "webhook response was absent" if response is None else ""
    if response is not None and version == "v1":
        complaint = _validate_v1_response(meta, response, uid, mutating=mutating)
    if complaint or response is None:
        raise ReviewError(f"received invalid webhook response: {complaint}")
    return ReviewResult(response, _decode_patch(response.patch) if mutating else [])


def _check_response_kind(meta: TypeMeta, version: str) -> str:
    """Returns upstream's error message if the response has the wrong kind, otherwise "". A missing kind is
    accepted.
    """
    api_version, kind = meta.api_version or "", meta.kind or ""
    if (api_version, kind) in (("", ""), (f"{GROUP}/{version}", "AdmissionReview")):
        return ""
    if (api_version.startswith(f"{GROUP}/") and kind == "AdmissionReview") or kind == "Status":
        given = api_version.rpartition("/")[2]
        return f"converting ({given}.{kind}) to ({version}.AdmissionReview): unknown conversion"
    scheme = "k8s.io/apiserver/pkg/util/webhook/client.go:71"
    return f"no kind {quote(kind)} is registered for version {quote(api_version)} in scheme {quote(scheme)}"


def _validate_v1_response(meta: TypeMeta, response: AdmissionResponse, uid: str, *, mutating: bool) -> str:
    """Returns the validation error of a v1 response, or "". These rules do not apply to v1beta1."""
    if response.uid != uid:
        return f"expected response.uid={quote(uid)}, got {quote(response.uid)}"
    if (meta.api_version, meta.kind) != (f"{GROUP}/v1", "AdmissionReview"):
        got = f"{meta.api_version or '/'}, Kind={meta.kind}"
        return f"expected webhook response of {GROUP}/v1, Kind=AdmissionReview, got {got}"
    has_patch, has_type = bool(response.patch), response.patch_type is not None
    if not mutating:
        given = "patch" if has_patch else "patchType" if has_type else ""
        return given and f"validating webhook may not return response.{given}"
    if has_patch != has_type:
        given, missing = ("patch", "patchType") if has_patch else ("patchType", "patch")
        return f"webhook returned response.{given} but not response.{missing}"
    return 'webhook returned invalid response.patchType of ""' if response.patch_type == "" else ""


def _decode_patch(data: bytes) -> list[JsonTree]:
    """Parses the JSON patch in a webhook's response. Raises ReviewError if it is malformed."""
    if not data:
        return []
    try:
        tree = parse_json(data)
    except JsonSyntaxError as error:
        why = str(error)
    else:
        if tree is None or isinstance(tree, list):
            return tree or []
        given = "object" if isinstance(tree, dict) else json_type_name(tree)
        why = f"json: cannot unmarshal {given} into Go value of type jsonpatch.Patch"
    raise ReviewError(f"received undecodable patch in webhook response: {why}")


def build_denial_error(name: str, status: Status | None) -> ApiError:
    """Converts a webhook's denial to an ApiError that carries the status from the webhook."""
    denied = f"admission webhook {quote(name)} denied the request"
    if status is None:
        return ApiError(400, "", f"{denied} without explanation")
    why = status.message or status.reason
    message = f"{denied}: {why}" if why else f"{denied} without explanation"
    return ApiError(max(status.code, 400), status.reason, message, status.details)
