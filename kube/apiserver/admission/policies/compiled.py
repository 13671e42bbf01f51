"""The base class of compiled mutating and validating admission policies."""

from collections.abc import Mapping
from typing import Any

from kube.api.admission.expressions import CONDITION_RESULT_TYPES, AdmissionCelCompiler
from kube.api.types.admissionregistration_v1 import MutatingAdmissionPolicySpec, ValidatingAdmissionPolicySpec
from kube.apiserver.admission.evaluation import CONDITIONS_BUDGET, Activation, evaluate_match_conditions


class CompiledPolicy:
    def __init__(self, spec: MutatingAdmissionPolicySpec | ValidatingAdmissionPolicySpec) -> None:
        self.compiler = AdmissionCelCompiler(params=spec.param_kind is not None, composed=True)
        self.ignores = spec.failure_policy == "Ignore"
        self.variables = {
            each.name: self.compiler.define_variable(each.name, each.expression) for each in spec.variables
        }
        self._conditions = [
            self.compiler.compile(each.expression, CONDITION_RESULT_TYPES) for each in spec.match_conditions
        ]

    @property
    def uses_authorizer(self) -> bool:
        """Whether any expression uses the CEL `authorizer` variable."""
        return self.compiler.asks

    def matches(self, values: Mapping[str, Any]) -> bool:
        """Returns whether the request meets the match conditions. Raises ExpressionError."""
        activation = Activation(values, CONDITIONS_BUDGET, self.variables)
        return evaluate_match_conditions(self._conditions, activation, ignore=self.ignores)
