"""Applies one MutatingAdmissionPolicy to an object, without side effects."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from kube.api.admission.expressions import AdmissionCelCompiler, CompiledExpression
from kube.api.admission.patches import cel_value_to_json, find_type_name_mismatch
from kube.api.types.admissionregistration_v1 import MutatingAdmissionPolicy, Mutation
from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.managedfields.merge import merge_applied_into_live
from kube.apimachinery.managedfields.schema import SchemaNode
from kube.apimachinery.managedfields.validation import find_schema_errors, format_errors
from kube.apimachinery.patch import json_patch
from kube.apimachinery.patch.errors import PatchError, PatchTestError
from kube.apiserver.admission.evaluation import (
    POLICY_COST_BUDGET,
    Activation,
    CostBudgetExceededError,
    ExpressionError,
)
from kube.apiserver.admission.policies.compiled import CompiledPolicy
from kube.cel.growth import count_nested_elements

_MAX_PATCH_ELEMENTS: Final = 500_000
"""A list can contain another one many times at no cost, but JSON has to repeat it."""
_APPLY_CONFIGURATION: Final = "ApplyConfiguration"


class CompiledMutatingPolicy(CompiledPolicy):
    def __init__(self, policy: MutatingAdmissionPolicy) -> None:
        super().__init__(policy.spec)
        self.mutations = list(_compile_mutations(self.compiler, policy.spec.mutations))

    def apply_mutation(self, index: int, values: Mapping[str, Any], schema: SchemaNode) -> JsonTree:
        """Returns the object after applying the mutation at ``index``. Raises ExpressionError."""
        kind, expression = self.mutations[index]
        if expression.fault:
            raise ExpressionError(expression.fault)
        try:
            found = Activation(values, POLICY_COST_BUDGET, self.variables).run(expression)
        except CostBudgetExceededError as error:
            raise ExpressionError(str(error)) from None
        if expression.program is not None and (why := find_type_name_mismatch(expression.program.tree)):
            raise ExpressionError(f"type mismatch: {why}")
        if count_nested_elements(found) > _MAX_PATCH_ELEMENTS:
            raise ExpressionError("the patch is too large for any object")
        patch, live = cel_value_to_json(found), values["object"]
        return (
            _merge_apply_configuration(patch, live, schema)
            if kind == _APPLY_CONFIGURATION
            else _apply_json_patch(patch, live)
        )


def _compile_mutations(
    compiler: AdmissionCelCompiler, mutations: Iterable[Mutation]
) -> Iterator[tuple[str, CompiledExpression]]:
    """Compiles a policy's mutations. As in Kubernetes, a mutation is skipped if it lacks the patch that its
    patchType names.
    """
    for each in mutations:
        patch = each.apply_configuration if each.patch_type == _APPLY_CONFIGURATION else each.json_patch
        if patch is not None and each.patch_type in (_APPLY_CONFIGURATION, "JSONPatch"):
            yield each.patch_type, compiler.compile_patch(patch.expression, each.patch_type)


def _apply_json_patch(patch: JsonTree, live: JsonTree) -> JsonTree:
    """Applies a JSON patch, or nothing if one of its `test` operations fails. Raises ExpressionError."""
    try:
        return json_patch.apply_json_patch(live, patch)
    except PatchTestError:
        return live
    except PatchError as error:
        raise ExpressionError(f"JSON Patch: {error}") from None


def _merge_apply_configuration(patch: JsonTree, live: JsonTree, schema: SchemaNode) -> JsonTree:
    """Merges an ApplyConfiguration into the object. Raises ExpressionError."""
    assert isinstance(patch, dict) and isinstance(live, dict)  # noqa: PT018  # narrows both types
    patch = {**patch, "apiVersion": live["apiVersion"], "kind": live["kind"]}
    if found := find_schema_errors(schema, patch):
        why = f"failed to convert patch object to typed object: {format_errors(found)}"
    elif atomics := list(_find_atomic_paths(schema, patch, "")):
        why = (
            f"invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs: {', '.join(atomics)}"
        )
    else:
        return merge_applied_into_live(schema, live, patch)
    raise ExpressionError(f"error applying patch: {why}")


def _find_atomic_paths(node: SchemaNode, value: JsonTree, path: str) -> Iterator[str]:
    """Yields the paths of atomic maps and lists in the patch, which a merge would replace entirely."""
    if isinstance(value, dict) and node.map is not None:
        if node.map.atomic:
            yield path
        for key, below in value.items():
            if key in node.map.fields:
                yield from _find_atomic_paths(node.map.fields[key], below, f"{path}.{key}")
    elif isinstance(value, list) and node.list is not None:
        if node.list.relation == "atomic":
            yield path
        for index, element in enumerate(value):
            yield from _find_atomic_paths(node.list.element, element, f"{path}[{index}]")
