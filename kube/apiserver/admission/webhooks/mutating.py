"""The MutatingAdmissionWebhook plugin, which calls mutating webhooks sequentially."""

import json
from collections.abc import Sequence
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from kube.api.validation_base.equality import semantic_equal
from kube.apimachinery.errors import ApiError, internal_error
from kube.apimachinery.gofmt import quote
from kube.apimachinery.json.body_limits import enforce_limits_after_patch
from kube.apimachinery.json.text import JsonTree, parse_json
from kube.apimachinery.patch import json_patch
from kube.apimachinery.patch.errors import PatchError
from kube.apimachinery.serializer import DecodeError, encode_input
from kube.apiserver.admission.attributes import build_attributes
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.dynamic import AdmissionDependencies
from kube.apiserver.admission.evaluation import choose_cel_executor
from kube.apiserver.admission.matching import AdmissionRequestMatcher, is_exempt_from_webhooks
from kube.apiserver.admission.plugins.lookup import CachedObjectReader
from kube.apiserver.admission.reinvocation import get_plugin_reinvocation_state
from kube.apiserver.admission.versions import EquivalentConverter, VersionedAdmissionRequest
from kube.apiserver.admission.webhooks.caller import WebhookCaller
from kube.apiserver.admission.webhooks.hooks import (
    Configuration,
    ConfiguredWebhook,
    WebhookConfigurationCache,
)
from kube.base.concurrency.cost import charge_loop_work_budget
from kube.base.concurrency.offload import offload

PLUGIN: Final = "MutatingAdmissionWebhook"
_MUTATION_ANNOTATION_PREFIX: Final = "mutation.webhook.admission.k8s.io/"
_PATCH_ANNOTATION_PREFIX: Final = "patch.webhook.admission.k8s.io/"


class MutatingWebhookDispatcher:
    def __init__(self, parts: AdmissionDependencies) -> None:
        self._hooks = WebhookConfigurationCache()
        self._versions = EquivalentConverter(parts.registry, parts.authorizer)
        self._matcher = AdmissionRequestMatcher(
            CachedObjectReader(parts.stores["", "namespaces"]), self._versions
        )
        self._caller = WebhookCaller(parts, "admit")

    async def admit(self, ctx: AdmissionContext, configurations: Sequence[Configuration]) -> Any:
        subject = build_attributes(ctx)
        if is_exempt_from_webhooks(subject, ctx.features):
            return ctx.object
        calls = get_plugin_reinvocation_state(ctx, PLUGIN)
        calls.begin_admission_pass(ctx.object)
        for index, hook in enumerate(self._hooks.get_hooks(configurations)):
            resource = await self._matcher.match_resource(hook.criteria, ctx, subject)
            if resource is None:
                continue
            versioned = await self._versions.convert_request(ctx, subject, resource)
            if not calls.should_call_plugin(hook.uid) or not await choose_cel_executor(asks=hook.asks)(
                partial(hook.matches_conditions, versioned)
            ):
                continue
            place = f"round_{int(calls.reinvocation.is_second)}_index_{index}"
            new, changed = await self._call_webhook(hook, ctx, versioned, place)
            ctx = replace(ctx, object=new)
            calls.record_call(hook.uid, changed=changed, again=hook.reinvokes_if_needed)
        calls.last = ctx.object
        return ctx.object

    async def _call_webhook(
        self, hook: ConfiguredWebhook, ctx: AdmissionContext, versioned: VersionedAdmissionRequest, place: str
    ) -> tuple[Any, bool]:
        """Calls the webhook and returns the resulting object and whether it changed. Raises ApiError."""
        verdict = await self._caller.call(hook, ctx, versioned)
        new, changed = ctx.object, False
        if verdict is None:
            ctx.annotate(f"failed-open.{_MUTATION_ANNOTATION_PREFIX}{place}", hook.name)
        elif verdict.patch:
            if versioned.object is None:
                why = "attempted to modify the object, which is not supported for this operation"
                raise internal_error(f"admission webhook {quote(hook.name)} {why}")
            try:
                patched = await offload(
                    partial(
                        _apply_patch,
                        bytes(versioned.encoded_object),
                        verdict.patch,
                        ctx.resource.objects.max_nested_json_objects,
                    )
                )
                new = await self._versions.decode_mutated_object(versioned, patched)
            except (PatchError, DecodeError) as error:
                raise internal_error(error) from None
            changed = not semantic_equal(ctx.object, new)
            ctx.annotate(
                f"{_PATCH_ANNOTATION_PREFIX}{place}",
                _format_audit_annotation(hook, patch=verdict.patch, patchType="JSONPatch"),
                "Request",
            )
        ctx.annotate(f"{_MUTATION_ANNOTATION_PREFIX}{place}", _format_audit_annotation(hook, mutated=changed))
        return new, changed


def _apply_patch(data: bytes, patch: list[JsonTree], max_nested_json_objects: int) -> bytes:
    """Applies a webhook's JSON patch to ``data``. Raises PatchError, or DecodeError if the patched object is
    too large to decode.
    """
    charge_loop_work_budget(2 * len(data))
    tree = json_patch.apply_json_patch(parse_json(data), patch)
    try:
        patched = encode_input(tree)
        enforce_limits_after_patch(patched, data, max_nested_json_objects)
    except ApiError as error:
        raise DecodeError(error.message) from None
    return patched


def _format_audit_annotation(hook: ConfiguredWebhook, **more: JsonTree) -> str:
    fields = {"configuration": hook.configuration, "webhook": hook.name, **more}
    return json.dumps(fields, separators=(",", ":"))
