"""The ValidatingAdmissionWebhook plugin, which calls validating webhooks concurrently."""

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Final

from kube.apiserver.admission.attributes import attributes
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.dynamic import Parts
from kube.apiserver.admission.evaluation import runner
from kube.apiserver.admission.matching import Matcher, is_exempt
from kube.apiserver.admission.plugins.lookup import Lookup
from kube.apiserver.admission.versions import Versioned, Versions
from kube.apiserver.admission.webhooks.caller import Caller
from kube.apiserver.admission.webhooks.hooks import Configuration, Hook, Hooks

_FAILED_OPEN: Final = "failed-open.validating.webhook.admission.k8s.io/round_0_index_"


class Dispatcher:
    def __init__(self, parts: Parts) -> None:
        self._hooks = Hooks()
        self._versions = Versions(parts.registry, parts.authorizer)
        self._matcher = Matcher(Lookup(parts.stores["", "namespaces"]), self._versions)
        self._caller = Caller(parts, "validating")

    async def validate(self, ctx: AdmissionContext, configurations: Sequence[Configuration]) -> None:
        """Calls all matching webhooks. If several fail, raises the error of the first in configuration order."""
        subject = attributes(ctx)
        if is_exempt(subject):
            return
        forms: dict[tuple[str, str, str], Versioned] = {}
        chosen: list[tuple[Hook, Versioned]] = []
        for hook in self._hooks.of(configurations):
            row = await self._matcher.row(hook.criteria, ctx, subject)
            if row is not None:
                versioned = forms[row.gvr] = forms.get(row.gvr) or await self._versions.of(ctx, subject, row)
                if await runner(asks=hook.asks)(partial(hook.accepts, versioned)):
                    chosen.append((hook, versioned))
        calls = [self._call(hook, ctx, versioned, index) for index, (hook, versioned) in enumerate(chosen)]
        if len(calls) == 1:
            await calls[0]
            return
        for outcome in await asyncio.gather(*calls, return_exceptions=True):
            if outcome is not None:
                raise outcome

    async def _call(self, hook: Hook, ctx: AdmissionContext, versioned: Versioned, index: int) -> None:
        if await self._caller.ask(hook, ctx, versioned) is None:
            ctx.annotate(f"{_FAILED_OPEN}{index}", hook.name)
