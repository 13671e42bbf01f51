"""Converts custom resources by calling the CRD's conversion webhook (ConversionReview).

Source of the semantics: apiextensions-apiserver's pkg/apiserver/conversion/webhook_converter.go.
"""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace

from kube.api.apiextensions.custom_object import CustomObject
from kube.api.apiextensions.objects import CustomObjectHandler
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_annotations, validate_labels
from kube.apimachinery.errors import ApiError, with_error_source
from kube.apimachinery.field import aggregate_error_messages
from kube.apimachinery.gofmt import quote
from kube.apimachinery.json.body_limits import MAX_BYTES, enforce_body_limits
from kube.apimachinery.serializer import DecodeError, encode, ensure_decoder
from kube.apiserver.webhook.client import WebhookClient
from kube.apiserver.webhook.errors import OutgoingRequestError
from kube.apiserver.webhook.review import VERSIONS
from kube.apiserver.webhook.target import target_from_config
from kube.base.chance import SeededRandom
from kube.base.concurrency.cost import charge_loop_work_budget
from kube.base.concurrency.offload import offload

WEBHOOK_TIMEOUT_SECONDS: Final = 30.0
_TIMEOUT_QUERY: Final = "?timeout=30s"
_ENCODE_COST: Final = 200
"""The estimated CPU cost of encoding one object. It counts toward the limit on work that may run on the event loop."""
_BATCH_BYTES: Final = 256 * 1024
"""The maximum batch size, unless a single object is larger. This keeps responses within the body size limit."""
_GROUP: Final = "apiextensions.k8s.io"
_HEADERS: Final = (("Content-Type", "application/json"), ("Accept", "application/json"))


class WebhookConverter:
    """Converts custom objects between versions by calling the CRD's webhook. Implements ``CustomObjectConverter``."""

    def __init__(self, crd: CustomResourceDefinition, client: WebhookClient, rng: SeededRandom) -> None:
        conversion = crd.spec.conversion
        assert conversion is not None
        assert conversion.webhook is not None
        assert conversion.webhook.client_config is not None
        config = conversion.webhook.client_config
        # Manifests often use a whitespace-only CA bundle as a placeholder that is filled in later.
        self._target = target_from_config(replace(config, ca_bundle=config.ca_bundle.strip()))
        accepted = conversion.webhook.conversion_review_versions
        self._version = next((version for version in accepted if version in VERSIONS), "v1")
        self._client = client
        self._rng = rng

    async def __call__(
        self, objects: Sequence[CustomObject], wanted: CustomObjectHandler
    ) -> list[CustomObject]:
        found: list[CustomObject] = []
        for page in await offload(partial(_encode_in_batches, objects)):
            found += await self._convert_batch(objects[len(found) : len(found) + len(page)], page, wanted)
        return found

    async def _convert_batch(
        self, objects: Sequence[CustomObject], encoded: Sequence[msgspec.Raw], wanted: CustomObjectHandler
    ) -> list[CustomObject]:
        first = objects[0]
        subject = f"conversion webhook for {first.api_version}, Kind={first.kind}"
        uid = self._rng.uid()
        request = {"uid": uid, "desiredAPIVersion": wanted.api_version, "objects": encoded}
        review = {"kind": "ConversionReview", "apiVersion": f"{_GROUP}/{self._version}", "request": request}
        try:
            response = await self._client.request(
                self._target,
                "POST",
                path=_TIMEOUT_QUERY,
                headers=_HEADERS,
                body=encode(review),
                seconds=WEBHOOK_TIMEOUT_SECONDS,
                limit=MAX_BYTES,
            )
            if response.status != 200:
                raise _InvalidResponseError(
                    'an error on the server ("unknown") has prevented the request from succeeding'
                )
            converted = await offload(partial(_parse_conversion_response, response.body, uid, self._version))
        except (OutgoingRequestError, _InvalidResponseError) as error:
            raise _conversion_error(f"{subject} failed: {error}") from None
        if len(converted) != len(objects):
            raise _conversion_error(f"{subject} returned {len(converted)} objects, expected {len(objects)}")
        found = []
        for index, (given, got) in enumerate(zip(objects, converted, strict=True)):
            try:
                found.append(await offload(partial(_validate_converted_object, given, got, wanted, index)))
            except _InvalidResponseError as error:
                raise _conversion_error(f"{subject} returned invalid {error}") from None
        return found


class _InvalidResponseError(Exception):
    """The conversion webhook returned an invalid response."""


def _conversion_error(message: str) -> ApiError:
    return with_error_source(ApiError(500, "", message), "conversion-webhook")


def _encode_in_batches(objects: Sequence[CustomObject]) -> list[list[msgspec.Raw]]:
    """Encodes the objects and splits them into batches, one per webhook request."""
    charge_loop_work_budget(_ENCODE_COST * len(objects))
    pages: list[list[msgspec.Raw]] = []
    room = 0
    for obj in objects:
        data = encode(obj)
        if len(data) > room:
            pages.append([])
            room = _BATCH_BYTES
        pages[-1].append(msgspec.Raw(data))
        room -= len(data)
    return pages


class _ConversionResult(msgspec.Struct):
    status: str | None = None
    message: str | None = None


class _ConversionResponse(msgspec.Struct, rename="camel"):
    uid: str | None = None
    result: _ConversionResult | None = None
    converted_objects: list[msgspec.Raw] | None = None


class _ConversionReview(msgspec.Struct, rename="camel"):
    """A ConversionReview. Its objects stay encoded, because decoding them all in one call would block the
    event loop.
    """

    api_version: str | None = None
    kind: str | None = None
    response: _ConversionResponse | None = None


def _parse_conversion_response(body: bytes, uid: str, version: str) -> list[msgspec.Raw]:
    """Returns the converted objects from a webhook's response, still encoded. Raises _InvalidResponseError."""
    charge_loop_work_budget(len(body))
    try:
        review = msgspec.json.decode(body, type=ensure_decoder(_ConversionReview))
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise _InvalidResponseError(str(error)) from None
    response = review.response
    if response is None:
        raise _InvalidResponseError("no response provided")
    if version == "v1":
        received = f"{review.api_version}, Kind={review.kind}"
        wanted = f"{_GROUP}/v1, Kind=ConversionReview"
        if received != wanted:
            raise _InvalidResponseError(f"expected webhook response of {wanted}, got {received}")
        if response.uid != uid:
            raise _InvalidResponseError(
                f"expected response.uid={quote(uid)}, got {quote(response.uid or '')}"
            )
    result = response.result or _ConversionResult()
    if result.status != "Success":
        raise _InvalidResponseError(
            result.message or f"response.result.status was '{result.status or ''}', not 'Success'"
        )
    return response.converted_objects or []


def _validate_converted_object(
    given: CustomObject, got: msgspec.Raw, wanted: CustomObjectHandler, index: int
) -> CustomObject:
    """Decodes and validates a converted object. The only metadata a webhook may change are labels and
    annotations.

    Raises _InvalidResponseError.
    """
    place, data = f"object at index {index}", bytes(got)
    charge_loop_work_budget(2 * len(data))
    try:
        enforce_body_limits(data, stored=encode(given))
        obj: CustomObject = wanted.decode(data)
    except (DecodeError, ApiError) as error:
        raise _InvalidResponseError(f"{place}: {error}") from None
    if obj.api_version != wanted.api_version:
        raise _InvalidResponseError(
            f"{place}: invalid groupVersion (expected {wanted.api_version}, received {obj.api_version})"
        )
    if obj.kind != wanted.kind:
        raise _InvalidResponseError(f"{place}: invalid kind (expected {wanted.kind}, received {obj.kind})")
    before, after = given.metadata, obj.metadata
    for name, text in (("name", "name"), ("namespace", "namespace"), ("uid", "UID")):
        one, other = getattr(before, name), getattr(after, name)
        if one != other:
            raise _InvalidResponseError(f"object: must have the same {text}: {one} != {other}")
    changes: dict[str, Mapping[str, str]] = {}
    field = Field()
    if after.labels != before.labels:
        changes["labels"] = after.labels
        validate_labels(after.labels, field.child("metadata", "labels"))
    if after.annotations != before.annotations:
        changes["annotations"] = after.annotations
        validate_annotations(after.annotations, field.child("metadata", "annotation"))
    if field.errors:
        raise _InvalidResponseError(f"metadata: {aggregate_error_messages(field.errors)}")
    pruned: CustomObject = wanted.prune(replace(obj, metadata=replace(before, **changes)))
    return pruned
