"""Validates MutatingAdmissionPolicies and their bindings.

Source of the semantics: pkg/apis/admissionregistration/validation, KEP-3962.
"""

from typing import Final

from kube.api.types import admissionregistration_v1 as admission
from kube.api.validation import admission_policy
from kube.api.validation.admission_expressions import ExpressionValidator
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

_REINVOCATION_POLICIES: Final = ("IfNeeded", "Never")
_PATCH_TYPES: Final = frozendict({"ApplyConfiguration": "applyConfiguration", "JSONPatch": "jsonPatch"})


def validate_policy(policy: admission.MutatingAdmissionPolicy, field: Field) -> None:
    validate_object_meta(policy.metadata, False, names.name_is_dns_subdomain, field, any_finalizer=True)
    _validate_spec(policy.spec, None, field.child("spec"))


def validate_policy_update(
    new: admission.MutatingAdmissionPolicy,
    old: admission.MutatingAdmissionPolicy,
    field: Field,
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=True)
    validate_object_meta(new.metadata, False, names.name_is_dns_subdomain, field, any_finalizer=True)
    _validate_spec(new.spec, old.spec, field.child("spec"))


def _validate_spec(
    spec: admission.MutatingAdmissionPolicySpec, old: admission_policy.Spec | None, field: Field
) -> None:
    expressions = admission_policy.validate_common_policy_fields(spec, old, field)
    if not spec.mutations:
        field.child("mutations").required("mutations must contain at least one item")
    for at, mutation in field.child("mutations").iter_items(spec.mutations):
        _validate_mutation(mutation, expressions, at)
    field.child("reinvocationPolicy").require_one_of(spec.reinvocation_policy, _REINVOCATION_POLICIES)


def _validate_mutation(mutation: admission.Mutation, expressions: ExpressionValidator, field: Field) -> None:
    """Requires that only the patch field matching ``patchType`` is set."""
    kind = mutation.patch_type
    field.child("patchType").require_one_of(kind, tuple(_PATCH_TYPES))
    if kind not in _PATCH_TYPES:
        return
    patches = {"ApplyConfiguration": mutation.apply_configuration, "JSONPatch": mutation.json_patch}
    wanted = patches.pop(kind)
    at = field.child(_PATCH_TYPES[kind])
    if wanted is None:
        at.required(f"must be specified when patchType is {kind}")
    elif source := wanted.expression.strip():
        expressions.check_patch(source, kind, at.child("expression"))
    else:
        at.child("expression").required()
    for other, patch in patches.items():
        if patch is not None:
            name = _PATCH_TYPES[other]
            field.child(name).report_invalid(f"{{{name}}}", f"must not be specified when patchType is {kind}")


def validate_binding(binding: admission.MutatingAdmissionPolicyBinding, field: Field) -> None:
    validate_object_meta(binding.metadata, False, names.name_is_dns_subdomain, field, any_finalizer=True)
    admission_policy.validate_binding_spec(binding.spec, field.child("spec"))
    if binding.spec.match_resources is not None:
        admission_policy.validate_mutating_policy_operations(
            binding.spec.match_resources, field.child("spec", "matchResources")
        )
