"""Calls an admission webhook and allows or rejects the request based on its response or failure policy."""

from functools import partial
from math import ceil
from typing import Final, Literal

from kube.apimachinery.errors import bad_request, internal_error, with_error_source
from kube.apimachinery.gofmt import quote
from kube.apimachinery.json.body_limits import MAX_BYTES
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.dynamic import AdmissionDependencies
from kube.apiserver.admission.versions import VersionedAdmissionRequest
from kube.apiserver.admission.webhooks import reviews
from kube.apiserver.admission.webhooks.hooks import ConfiguredWebhook
from kube.apiserver.admission.webhooks.metrics import CALLING_ERROR, NO_ERROR, SERVER_ERROR, WebhookMetrics
from kube.apiserver.admission.webhooks.reviews import ReviewError, ReviewResult
from kube.apiserver.webhook.errors import InvalidTLSConfigError, OutgoingRequestError, error_from_response
from kube.base.cache import LruCache
from kube.base.concurrency.offload import offload
from kube.base.logging import Checked, get_logger
from kube.health.evidence import LastCall

_LOG: Final = get_logger(__name__)
_DEFAULT_TIMEOUT_SECONDS: Final = 10
_DRY_RUN_SAFE_SIDE_EFFECTS: Final = ("None", "NoneOnDryRun")
_JSON_HEADERS: Final = (("Content-Type", "application/json"), ("Accept", "application/json, */*"))


class WebhookCaller:
    """Calls admission webhooks. `kind` ("admit" or "validating") is used as a metric label."""

    def __init__(self, parts: AdmissionDependencies, kind: Literal["admit", "validating"]) -> None:
        self._client = parts.client()
        self._metrics = WebhookMetrics(parts.metrics)
        self._clock = parts.clock
        self._rng = parts.chance
        self._kind = kind
        self._last_calls: LruCache[str, LastCall] = LruCache(1024)

    async def call(
        self, hook: ConfiguredWebhook, ctx: AdmissionContext, versioned: VersionedAdmissionRequest
    ) -> ReviewResult | None:
        """Returns the webhook's response if it allows the request, or None if the call failed and
        failurePolicy is Ignore.

        Raises ApiError if the webhook rejects the request, or if the call failed and failurePolicy is Fail.
        """
        labels = (hook.name, self._kind, ctx.operation)
        start = self._clock.monotonic()
        code, error = 200, ""
        try:
            if ctx.dry_run and hook.webhook.side_effects not in _DRY_RUN_SAFE_SIDE_EFFECTS:
                code, error = 0, SERVER_ERROR
                raise bad_request(f"admission webhook {quote(hook.name)} does not support dry run")
            deadline = None if ctx.observation is None else ctx.observation.deadline
            verdict = await self._send_review(hook, versioned, deadline)
            self._record_call(hook, start, "")
            response = verdict.response
            for key, value in response.audit_annotations.items():
                ctx.annotate(f"{hook.name}/{key}", value)
            for warning in response.warnings:
                ctx.warn(warning)
            if not response.allowed:
                refusal = with_error_source(
                    reviews.build_denial_error(hook.name, response.status), "webhook-denial"
                )
                code, error = refusal.code, NO_ERROR
                raise refusal
        except (ReviewError, OutgoingRequestError) as failure:
            text = f"failed calling webhook {quote(hook.name)}: {failure}"
            self._record_call(hook, start, str(failure))
            code = 503
            if hook.webhook.failure_policy != "Ignore":
                error = CALLING_ERROR
                raise with_error_source(internal_error(text), "webhook-call") from None
            _LOG.warning(Checked("admission webhook failed and is ignored"), webhook=hook.name, error=text)
            self._metrics.record_fail_open(hook.name, self._kind)
            return None
        finally:
            seconds = self._clock.monotonic() - start
            if ctx.observation is not None:
                ctx.observation.waited += seconds
            self._metrics.observe(labels, seconds, code, error)
        return verdict

    def _record_call(self, hook: ConfiguredWebhook, start: float, error: str) -> None:
        if hook.name not in self._last_calls:
            self._last_calls[hook.name] = LastCall(f"webhook {hook.name}", self._clock)
        self._last_calls[hook.name].record(error, self._clock.monotonic() - start)

    async def _send_review(
        self, hook: ConfiguredWebhook, versioned: VersionedAdmissionRequest, deadline: float | None
    ) -> ReviewResult:
        """Sends an AdmissionReview and returns the webhook's response. Raises ReviewError or OutgoingRequestError."""
        webhook = hook.webhook
        version = reviews.negotiate_version(webhook.admission_review_versions)
        uid = self._rng.uid()
        seconds = webhook.timeout_seconds or _DEFAULT_TIMEOUT_SECONDS
        # The webhook learns how much time it really has.
        left = seconds if deadline is None else max(1, min(seconds, ceil(deadline - self._clock.monotonic())))
        body = await offload(partial(reviews.encode_review_request, versioned, version=version, uid=uid))
        try:
            response = await self._client.request(
                hook.target,
                "POST",
                path=f"?timeout={left}s",
                headers=_JSON_HEADERS,
                body=body,
                seconds=seconds,
                limit=MAX_BYTES,
            )
        except InvalidTLSConfigError as error:
            raise InvalidTLSConfigError(f"could not get REST client: {error}") from None
        except OutgoingRequestError as error:
            raise OutgoingRequestError(f"failed to call webhook: {error}") from None
        if not 200 <= response.status <= 206:
            found = error_from_response(response.status, "POST", response.headers, response.body)
            raise OutgoingRequestError(f"failed to call webhook: {found}")
        if not response.body:
            kind = response.headers.get("Content-Type", "")
            why = f"0-length response with status code: {response.status} and content type: {kind}"
            raise OutgoingRequestError(f"failed to call webhook: {why}")
        is_mutating = self._kind == "admit"
        verdict: ReviewResult = await offload(
            partial(
                reviews.decode_review_response, response.body, version=version, uid=uid, mutating=is_mutating
            )
        )
        return verdict
