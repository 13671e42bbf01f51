"""The MutatingAdmissionWebhook plugin, which calls mutating webhooks sequentially."""

import json
from collections.abc import Sequence
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from kube.api.validation_base.equality import semantic_equal
from kube.apimachinery.errors import ApiError, internal_error
from kube.apimachinery.gofmt import quote
from kube.apimachinery.json.body_limits import check_growth
from kube.apimachinery.json.text import JsonTree, parse
from kube.apimachinery.patch import json_patch
from kube.apimachinery.patch.errors import PatchError
from kube.apimachinery.serializer import DecodeError, encode
from kube.apiserver.admission.attributes import attributes
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.dynamic import Parts
from kube.apiserver.admission.evaluation import runner
from kube.apiserver.admission.matching import Matcher, is_exempt
from kube.apiserver.admission.plugins.lookup import Lookup
from kube.apiserver.admission.reinvocation import calls_of
from kube.apiserver.admission.versions import Versioned, Versions
from kube.apiserver.admission.webhooks.caller import Caller
from kube.apiserver.admission.webhooks.hooks import Configuration, Hook, Hooks
from kube.base.cost import spend
from kube.base.offload import offload

PLUGIN: Final = "MutatingAdmissionWebhook"
_MUTATION: Final = "mutation.webhook.admission.k8s.io/"
_PATCH: Final = "patch.webhook.admission.k8s.io/"


class Dispatcher:
    def __init__(self, parts: Parts) -> None:
        self._hooks = Hooks()
        self._versions = Versions(parts.registry, parts.authorizer)
        self._matcher = Matcher(Lookup(parts.stores["", "namespaces"]), self._versions)
        self._caller = Caller(parts, "admit")

    async def admit(self, ctx: AdmissionContext, configurations: Sequence[Configuration]) -> Any:
        subject = attributes(ctx)
        if is_exempt(subject):
            return ctx.object
        calls = calls_of(ctx, PLUGIN)
        calls.begin(ctx.object)
        for index, hook in enumerate(self._hooks.of(configurations)):
            row = await self._matcher.row(hook.criteria, ctx, subject)
            if row is None:
                continue
            versioned = await self._versions.of(ctx, subject, row)
            if not calls.is_due(hook.uid) or not await runner(asks=hook.asks)(
                partial(hook.accepts, versioned)
            ):
                continue
            place = f"round_{int(calls.reinvocation.is_second)}_index_{index}"
            new, changed = await self._call(hook, ctx, versioned, place)
            ctx = replace(ctx, object=new)
            calls.made(hook.uid, changed=changed, again=hook.is_reinvoked)
        calls.last = ctx.object
        return ctx.object

    async def _call(
        self, hook: Hook, ctx: AdmissionContext, versioned: Versioned, place: str
    ) -> tuple[Any, bool]:
        """Calls the webhook and returns the resulting object and whether it changed. Raises ApiError."""
        verdict = await self._caller.ask(hook, ctx, versioned)
        new, changed = ctx.object, False
        if verdict is None:
            ctx.annotate(f"failed-open.{_MUTATION}{place}", hook.name)
        elif verdict.patch:
            if versioned.object is None:
                why = "attempted to modify the object, which is not supported for this operation"
                raise internal_error(f"admission webhook {quote(hook.name)} {why}")
            try:
                patched = await offload(
                    partial(
                        _patched, bytes(versioned.encoded), verdict.patch, ctx.resource.objects.max_objects
                    )
                )
                new = await self._versions.changed(versioned, patched)
            except (PatchError, DecodeError) as error:
                raise internal_error(error) from None
            changed = not semantic_equal(ctx.object, new)
            ctx.annotate(
                f"{_PATCH}{place}", _entry(hook, patch=verdict.patch, patchType="JSONPatch"), "Request"
            )
        ctx.annotate(f"{_MUTATION}{place}", _entry(hook, mutated=changed))
        return new, changed


def _patched(data: bytes, patch: list[JsonTree], max_objects: int) -> bytes:
    """Raises PatchError, or DecodeError if the patched object is too large to decode."""
    spend(2 * len(data))
    patched = encode(json_patch.apply(parse(data), patch))
    try:
        check_growth(patched, data, max_objects)
    except ApiError as error:
        raise DecodeError(error.message) from None
    return patched


def _entry(hook: Hook, **more: JsonTree) -> str:
    fields = {"configuration": hook.configuration, "webhook": hook.name, **more}
    return json.dumps(fields, separators=(",", ":"))
