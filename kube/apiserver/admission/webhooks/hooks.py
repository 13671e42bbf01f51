"""Parses webhook configurations into a list of webhooks in call order."""

from collections.abc import Iterator, Sequence

from msgspec import Struct

from kube.api.types import admissionregistration_v1 as admission
from kube.apimachinery.errors import forbidden
from kube.apiserver.admission.evaluation import (
    CONDITIONS_BUDGET,
    Activation,
    ExpressionError,
    evaluate_match_conditions,
)
from kube.apiserver.admission.matching import MatchCriteria, match_criteria_from_rules
from kube.apiserver.admission.versions import VersionedAdmissionRequest
from kube.apiserver.webhook.target import Target, target_from_config
lazy from kube.api.admission.expressions import (
    CONDITION_RESULT_TYPES,
    AdmissionCelCompiler,
    CompiledExpression,
)

Configuration = admission.MutatingWebhookConfiguration | admission.ValidatingWebhookConfiguration


class ConfiguredWebhook(Struct, frozen=True):
    uid: str
    """A unique ID built from the configuration name, the webhook name and an index for duplicate names."""
    configuration: str
    webhook: admission.MutatingWebhook | admission.ValidatingWebhook
    criteria: MatchCriteria
    target: Target
    conditions: "tuple[CompiledExpression, ...]"  # noqa: UP037  # keeps the import lazy
    asks: bool
    """Whether any match condition calls the authorizer."""

    @property
    def name(self) -> str:
        return self.webhook.name

    @property
    def reinvokes_if_needed(self) -> bool:
        """Whether the webhook is reinvoked when a later plugin changes the object."""
        return getattr(self.webhook, "reinvocation_policy", None) == "IfNeeded"

    def matches_conditions(self, versioned: VersionedAdmissionRequest) -> bool:
        """Whether the request meets the match conditions. Raises ApiError (403) if they cannot be evaluated."""
        if not self.conditions:
            return True
        activation = Activation({**versioned.cel_variables, "namespaceObject": None}, CONDITIONS_BUDGET)
        try:
            return evaluate_match_conditions(
                self.conditions, activation, ignore=self.webhook.failure_policy == "Ignore"
            )
        except ExpressionError as error:
            subject = versioned.attributes
            raise forbidden(subject.resource.group_resource, subject.name, error) from None


class WebhookConfigurationCache:
    """A cache of parsed webhook configurations."""

    def __init__(self) -> None:
        self._configurations: Sequence[Configuration] | None = None
        self._parsed: dict[str, tuple[Configuration, tuple[ConfiguredWebhook, ...]]] = {}
        self._hooks: tuple[ConfiguredWebhook, ...] = ()

    def get_hooks(self, configurations: Sequence[Configuration]) -> tuple[ConfiguredWebhook, ...]:
        """Returns the webhooks of all configurations. The result is cached until the caller passes a
        different list object.
        """
        if configurations is not self._configurations:
            parsed = {}
            for each in configurations:
                name = each.metadata.name
                known = self._parsed.get(name)
                parsed[name] = (
                    known
                    if known is not None and known[0] is each
                    else (each, tuple(_parse_configuration(each)))
                )
            self._parsed, self._configurations = parsed, configurations
            self._hooks = tuple(hook for name in sorted(parsed) for hook in parsed[name][1])
        return self._hooks


def _parse_configuration(configuration: Configuration) -> Iterator[ConfiguredWebhook]:
    name = configuration.metadata.name
    numbers: dict[str, int] = {}
    for webhook in configuration.webhooks:
        number = numbers.get(webhook.name, 0)
        numbers[webhook.name] = number + 1
        conditions, asks = _compile_conditions(webhook.match_conditions)
        yield ConfiguredWebhook(
            uid=f"{name}/{webhook.name}/{number}",
            configuration=name,
            webhook=webhook,
            criteria=match_criteria_from_rules(
                webhook.rules, webhook.match_policy, webhook.namespace_selector, webhook.object_selector
            ),
            target=target_from_config(webhook.client_config),
            conditions=conditions,
            asks=asks,
        )


def _compile_conditions(
    conditions: Sequence[admission.MatchCondition],
) -> tuple[tuple[CompiledExpression, ...], bool]:
    """Returns the compiled match conditions, and whether any of them calls the authorizer."""
    if not conditions:
        return (), False
    # Imported lazily because the CEL compiler takes 50 ms to load, and most webhooks have no conditions.
    compiler = AdmissionCelCompiler(params=False)
    return tuple(
        compiler.compile(each.expression, CONDITION_RESULT_TYPES) for each in conditions
    ), compiler.asks
