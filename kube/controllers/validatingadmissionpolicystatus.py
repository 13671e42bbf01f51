"""Type-checks new ValidatingAdmissionPolicies, and writes warnings to their status
(pkg/controller/validatingadmissionpolicystatus).
"""

from collections.abc import Iterable, Sequence
from functools import partial
from typing import Any

from msgspec.structs import replace

from kube.api.resources import ResourceTable
from kube.api.types.admissionregistration_v1 import ExpressionWarning, TypeChecking, ValidatingAdmissionPolicy
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.controllers.framework.interface import Environment, Result, Watch
lazy from kube.api.admission.type_checking import type_check_policy


class ValidatingAdmissionPolicyStatusController:
    """Type-checks ValidatingAdmissionPolicies. Work queue keys are policy names."""

    name = "validatingadmissionpolicy-status"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._offload = environment.offload
        self._policies = environment.listers.lister(ValidatingAdmissionPolicy)
        self._crds = environment.listers.lister(CustomResourceDefinition)

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(ValidatingAdmissionPolicy, self._queue_keys_for_policy_change),)

    def _queue_keys_for_policy_change(
        self, _: ValidatingAdmissionPolicy | None, new: ValidatingAdmissionPolicy | None
    ) -> Iterable[str]:
        return () if new is None or _is_type_checked(new) else (new.metadata.name,)

    async def reconcile(self, key: str) -> Result:
        policy = self._policies.get("", key)
        if policy is None or _is_type_checked(policy):
            return Result()
        warnings = await self._offload(
            partial(_type_check_policy, policy, self._client.resources, self._crds.list())
        )
        status = replace(
            policy.status,
            observed_generation=policy.metadata.generation,
            type_checking=TypeChecking(expression_warnings=warnings),
        )
        await self._client.update_status(replace(policy, status=status), field_manager=self.name)
        return Result()


def _type_check_policy(
    policy: ValidatingAdmissionPolicy, table: ResourceTable, crds: Sequence[CustomResourceDefinition]
) -> tuple[ExpressionWarning, ...]:
    """Returns the type-checking warnings for a policy. The CEL compiler is imported lazily, because it is
    large and most clusters have no policies.
    """
    return type_check_policy(policy, table, crds)


def _is_type_checked(policy: ValidatingAdmissionPolicy) -> bool:
    return policy.metadata.generation <= policy.status.observed_generation
