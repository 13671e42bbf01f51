"""Builds OpenAPI definition names, such as ``io.k8s.api.core.v1.Pod``."""

from typing import Final

META: Final = "io.k8s.apimachinery.pkg.apis.meta.v1"
_PREFIXES: Final = frozendict(
    {
        "meta": "io.k8s.apimachinery.pkg.apis.meta",
        "apiextensions": "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions",
        "apiregistration": "io.k8s.kube-aggregator.pkg.apis.apiregistration",
    }
)
TYPES_MODULE: Final = "kube.api.types."


def definition_name(package: str, name: str) -> str:
    """Returns a built-in type's definition name: ``io.k8s.api.core.v1.Pod`` for ``core/v1`` and ``Pod``."""
    folder, _, version = package.partition("/")
    return f"{_PREFIXES.get(folder, f'io.k8s.api.{folder}')}.{version}.{name}"


def custom_resource_schema_name(group: str, version: str, kind: str) -> str:
    """Returns a custom resource's definition name: ``com.example.v1.Widget`` for ``example.com``, ``v1`` and
    ``Widget``.
    """
    return ".".join([*reversed(group.split(".")), version, kind])


def go_package_of_type_reference(reference: str) -> str:
    """Returns the Go API package of a ``module:Name`` type reference, such as ``apps/v1``, or "" for a custom
    resource.
    """
    module = reference.partition(":")[0]
    if not module.startswith(TYPES_MODULE):
        return ""
    folder, _, version = module.removeprefix(TYPES_MODULE).rpartition("_")
    return f"{folder}/{version}"


def split_group_name(group: str) -> tuple[str, ...]:
    """Splits an API group into words for operation IDs and tags: ``rbac.authorization.k8s.io`` gives ``rbac``
    and ``authorization``.
    """
    return tuple(group.removesuffix(".k8s.io").replace("-", ".").split(".")) if group else ("core",)


def capitalize_first_letter(text: str) -> str:
    return text[:1].upper() + text[1:]


def group_version_for_operation_id(group: str, version: str) -> str:
    """Returns the group version as it appears in operation IDs, such as ``CoreV1`` or ``RbacAuthorizationV1``."""
    return "".join(map(capitalize_first_letter, (*split_group_name(group), version)))


def operation_tag(group: str, version: str) -> str:
    """Returns the OpenAPI tag for a group version, such as ``core_v1`` or ``rbacAuthorization_v1``."""
    first, *rest = split_group_name(group)
    name = first + "".join(map(capitalize_first_letter, rest))
    return f"{name}_{version}" if version else name
