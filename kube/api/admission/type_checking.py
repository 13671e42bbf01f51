"""Checks the expressions of a ValidatingAdmissionPolicy against the types of the objects that it matches.

Semantics: typechecking.go in k8s.io/apiserver/pkg/admission/plugin/policy/validating.
"""

from collections.abc import Callable, Iterable, Sequence
from itertools import islice, product
from typing import Final, NamedTuple

from kube.api.admission.expressions import ANY_RESULT_TYPE, AdmissionCelCompiler
from kube.api.admission.kind_types import cel_type_for_builtin_kind, custom_resource_cel_type
from kube.api.json_schema.names import go_package_of_type_reference
from kube.api.resources import Resource, ResourceTable
from kube.api.types.admissionregistration_v1 import ExpressionWarning, ValidatingAdmissionPolicy
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.cel.types import Type

_MAX_KINDS_PER_RULE: Final = 10
"""The maximum number of kinds that are type-checked per resource rule."""
_COMPILE_ERROR_PREFIX: Final = "compilation failed: "


class _ResolvedKind(NamedTuple):
    group: str
    version: str
    kind: str
    type: Type


def type_check_policy(
    policy: ValidatingAdmissionPolicy,
    table: ResourceTable,
    definitions: Sequence[CustomResourceDefinition] = (),
) -> tuple[ExpressionWarning, ...]:
    """Returns warnings for expressions that fail type checking against the kinds that the policy matches.
    Unknown kinds are skipped.
    """
    kinds = [
        _resolve_builtin_kind(table.get(group, version, plural))
        or _resolve_custom_kind(
            group, version, (each for each in definitions if each.spec.names.plural == plural)
        )
        for group, version, plural in _matched_resources(policy)
    ]
    params = None
    if named := policy.spec.param_kind:
        group, _, version = named.api_version.rpartition("/")
        params = _resolve_builtin_kind(
            table.by_api_version(named.api_version, named.kind)
        ) or _resolve_custom_kind(
            group, version, (each for each in definitions if each.spec.names.kind == named.kind)
        )
    return _collect_type_check_warnings(policy, [kind for kind in kinds if kind], params and params.type)


def _resolve_builtin_kind(resource: Resource | None) -> _ResolvedKind | None:
    package = "" if resource is None else go_package_of_type_reference(resource.type_reference)
    if resource is None or not package:
        return None
    return _ResolvedKind(
        resource.group, resource.version, resource.kind, cel_type_for_builtin_kind(package, resource.kind)
    )


def _resolve_custom_kind(
    group: str, version: str, definitions: Iterable[CustomResourceDefinition]
) -> _ResolvedKind | None:
    for spec in (definition.spec for definition in definitions if definition.spec.group == group):
        for each in spec.versions:
            schema = each.schema and each.schema.open_api_v3_schema
            if (
                each.name == version
                and schema
                and (found := custom_resource_cel_type(schema, spec.names.kind))
            ):
                return _ResolvedKind(group, version, spec.names.kind, found)
    return None


def _matched_resources(policy: ValidatingAdmissionPolicy) -> Iterable[tuple[str, str, str]]:
    """Yields (group, version, plural) for the resources that the policy's rules name explicitly. Wildcards
    and subresources are skipped.
    """
    constraints = policy.spec.match_constraints
    if not constraints:
        return
    for rule in constraints.resource_rules:
        if not any("*" in name for name in (*rule.api_groups, *rule.api_versions)):
            resources = (name for name in sorted(rule.resources) if "*" not in name and "/" not in name)
            yield from islice(
                product(sorted(rule.api_groups), sorted(rule.api_versions), resources), _MAX_KINDS_PER_RULE
            )


def _collect_type_check_warnings(
    policy: ValidatingAdmissionPolicy, kinds: Sequence[_ResolvedKind], params: Type | None
) -> tuple[ExpressionWarning, ...]:
    """Type-checks the policy's CEL expressions against each kind in `kinds`. `params` is the CEL type of the
    policy's parameters, or None if it is unknown.
    """
    compilers = [
        (kind, _make_expression_checker(policy, kind.type, params))
        for kind in sorted(set(kinds), key=lambda kind: kind[:3])
    ]
    warnings = []
    for index, validation in enumerate(policy.spec.validations):
        for name, source in (
            ("expression", validation.expression),
            ("messageExpression", validation.message_expression),
        ):
            faults = [
                f"{kind.group}/{kind.version}, Kind={kind.kind}: {fault.removeprefix(_COMPILE_ERROR_PREFIX)}\n"
                for kind, compile_source in compilers
                if source and (fault := compile_source(source))
            ]
            if faults:
                warnings.append(
                    ExpressionWarning(
                        field_ref=f"spec.validations[{index}].{name}", warning="\n".join(faults)
                    )
                )
    return tuple(warnings)


def _make_expression_checker(
    policy: ValidatingAdmissionPolicy, kind: Type, params: Type | None
) -> Callable[[str], str]:
    """Returns a function that compiles an expression and returns its error, or an empty string."""
    types = {"object": kind, "oldObject": kind}
    if params is not None:
        types["params"] = params
    compiler = AdmissionCelCompiler(params=policy.spec.param_kind is not None, composed=True, known=types)
    for variable in policy.spec.variables:
        compiler.define_variable(variable.name, variable.expression)
    return lambda source: compiler.compile(source, ANY_RESULT_TYPE).fault
