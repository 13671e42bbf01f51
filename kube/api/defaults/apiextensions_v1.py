"""Defaults of CustomResourceDefinitions.

Source of the semantics: apiextensions-apiserver's pkg/apis/apiextensions/v1/defaults.go.
"""

from collections.abc import Mapping
from typing import Final, cast

from msgspec.structs import replace

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.types import apiextensions_v1


def default_custom_resource_definition(
    crd: apiextensions_v1.CustomResourceDefinition,
) -> apiextensions_v1.CustomResourceDefinition:
    crd = cast("apiextensions_v1.CustomResourceDefinition", _DEFINITION(crd))
    spec, status = crd.spec, crd.status
    if spec.conversion is None:
        conversion = apiextensions_v1.CustomResourceConversion(strategy="None")
        crd = replace(crd, spec=replace(spec, conversion=conversion))
    if status.stored_versions:
        return crd
    stored = next(((version.name,) for version in spec.versions if version.storage), ())
    return replace(crd, status=replace(status, stored_versions=stored)) if stored else crd


def _default_names(
    names: apiextensions_v1.CustomResourceDefinitionNames,
) -> apiextensions_v1.CustomResourceDefinitionNames:
    if not names.kind or (names.singular and names.list_kind):
        return names
    singular, list_kind = names.singular or names.kind.lower(), names.list_kind or f"{names.kind}List"
    return replace(names, singular=singular, list_kind=list_kind)


_CONVERSION: Final = make_field_defaulter(
    webhook=make_field_defaulter(client_config=make_field_defaulter(service=make_field_defaulter(port=443)))
)
_DEFINITION: Final = make_field_defaulter(
    spec=make_field_defaulter(names=_default_names, conversion=_CONVERSION)
)

DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {apiextensions_v1.CustomResourceDefinition: default_custom_resource_definition}
)
