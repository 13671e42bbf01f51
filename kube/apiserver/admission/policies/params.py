"""Looks up a policy's parameters: the API objects that its binding names or selects."""

from collections.abc import Mapping, Sequence
from typing import Any

from msgspec import json

from kube.api.resources import Resource
from kube.api.types.admissionregistration_v1 import ParamKind, ParamRef
from kube.apimachinery.labels import from_label_selector
from kube.apimachinery.serializer import encode
from kube.apiserver.admission.plugins.lookup import CachedObjectReader
from kube.apiserver.registry.rest import Registry
from kube.apiserver.registry.store import find_store


class PolicyConfigurationError(Exception):
    """Raised if a misconfigured policy or binding cannot be applied to the request."""


class ParamResolver:
    def __init__(self, registry: Registry) -> None:
        self._registry = registry

    def resource_for_kind(self, kind: ParamKind) -> Resource:
        """Returns the resource for a paramKind. Raises ConfigurationError if there is none."""
        resource = self._registry.table.by_api_version(kind.api_version, kind.kind)
        if resource is None:
            group, _, version = kind.api_version.rpartition("/")
            text = f"{group}/{version}, Kind={kind.kind}"
            raise PolicyConfigurationError(f"failed to find resource referenced by paramKind: '{text}'")
        return resource

    async def find_params(
        self, kind: ParamKind | None, ref: ParamRef | None, namespace: str
    ) -> Sequence[Mapping[str, Any] | None]:
        """Returns the policy's parameter objects. The policy runs once for each, with the object as its
        `params` variable. `namespace` is the request's namespace.

        Raises ConfigurationError.
        """
        if kind is None or ref is None:
            return (None,)
        resource = self.resource_for_kind(kind)
        if not resource.namespaced and ref.namespace:
            raise PolicyConfigurationError(
                "paramRef.namespace must not be provided for a cluster-scoped `paramKind`"
            )
        where = (ref.namespace or namespace) if resource.namespaced else ""
        if resource.namespaced and not where:
            raise PolicyConfigurationError(
                "cannot use namespaced paramRef in policy binding that matches cluster-scoped resources"
            )
        objects = CachedObjectReader(find_store(self._registry, resource))
        if ref.name:
            named = await objects.get(where, ref.name)
            found = [] if named is None else [named]
        else:
            selector = from_label_selector(ref.selector)
            found = [each for each in await objects.list(where) if selector.matches(each.metadata.labels)]
        if not found and ref.parameter_not_found_action == "Deny":
            raise PolicyConfigurationError(
                "no params found for policy binding with `Deny` parameterNotFoundAction"
            )
        return [json.decode(encode(resource.objects.convert_to_handler_version(each))) for each in found]
