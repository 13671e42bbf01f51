"""The ValidatingAdmissionWebhook plugin, which calls validating webhooks concurrently."""

from collections.abc import Sequence
from functools import partial
from typing import Final

from kube.apiserver.admission.attributes import build_attributes
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.dynamic import AdmissionDependencies
from kube.apiserver.admission.evaluation import choose_cel_executor
from kube.apiserver.admission.matching import AdmissionRequestMatcher, is_exempt_from_webhooks
from kube.apiserver.admission.plugins.lookup import CachedObjectReader
from kube.apiserver.admission.versions import EquivalentConverter, VersionedAdmissionRequest
from kube.apiserver.admission.webhooks.caller import WebhookCaller
from kube.apiserver.admission.webhooks.hooks import (
    Configuration,
    ConfiguredWebhook,
    WebhookConfigurationCache,
)
from kube.base.unpatched import asyncio

_FAILED_OPEN_ANNOTATION_PREFIX: Final = "failed-open.validating.webhook.admission.k8s.io/round_0_index_"


class ValidatingWebhookDispatcher:
    def __init__(self, parts: AdmissionDependencies) -> None:
        self._hooks = WebhookConfigurationCache()
        self._versions = EquivalentConverter(parts.registry, parts.authorizer)
        self._matcher = AdmissionRequestMatcher(
            CachedObjectReader(parts.stores["", "namespaces"]), self._versions
        )
        self._caller = WebhookCaller(parts, "validating")

    async def validate(self, ctx: AdmissionContext, configurations: Sequence[Configuration]) -> None:
        """Calls all matching webhooks. If several fail, raises the error of the first in configuration order."""
        subject = build_attributes(ctx)
        if is_exempt_from_webhooks(subject, ctx.features):
            return
        forms: dict[tuple[str, str, str], VersionedAdmissionRequest] = {}
        chosen: list[tuple[ConfiguredWebhook, VersionedAdmissionRequest]] = []
        for hook in self._hooks.get_hooks(configurations):
            resource = await self._matcher.match_resource(hook.criteria, ctx, subject)
            if resource is not None:
                versioned = forms[resource.gvr] = forms.get(
                    resource.gvr
                ) or await self._versions.convert_request(ctx, subject, resource)
                if await choose_cel_executor(asks=hook.asks)(partial(hook.matches_conditions, versioned)):
                    chosen.append((hook, versioned))
        calls = [
            self._call_webhook(hook, ctx, versioned, index) for index, (hook, versioned) in enumerate(chosen)
        ]
        if len(calls) == 1:
            await calls[0]
            return
        for outcome in await asyncio.gather(*calls, return_exceptions=True):
            if outcome is not None:
                raise outcome

    async def _call_webhook(
        self, hook: ConfiguredWebhook, ctx: AdmissionContext, versioned: VersionedAdmissionRequest, index: int
    ) -> None:
        if await self._caller.call(hook, ctx, versioned) is None:
            ctx.annotate(f"{_FAILED_OPEN_ANNOTATION_PREFIX}{index}", hook.name)
