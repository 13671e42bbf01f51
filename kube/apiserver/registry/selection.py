"""Label and field selectors of requests, compiled into selections for storage.

Errors match upstream's parameter decoding and field label conversion: 400 for a malformed selector or an
unsupported field label.
"""

from collections.abc import Callable, Mapping
from functools import partial
from operator import attrgetter
from typing import Any, Final

import msgspec

from kube.api.resources import Resource, SelectableField
from kube.api.resources.selectable import get_selectable_field_value
from kube.apimachinery import fields, labels
from kube.apimachinery.errors import bad_request
from kube.apimachinery.names import check_dns1123_label
from kube.apiserver.storage.interface import EVERYTHING, Selection
from kube.base.cache import memoize
from kube.base.concurrency.cost import charge_loop_work_budget

Filter = Callable[[Any], bool]
FieldGetter = Callable[[Any], str]

_NAME = "metadata.name"
_NAMESPACE = "metadata.namespace"
_METADATA_FIELD_GETTERS: Mapping[str, FieldGetter] = {
    _NAME: lambda obj: str(obj.metadata.name),
    _NAMESPACE: lambda obj: str(obj.metadata.namespace),
}


def make_field_getter(resource: Resource, label: str, stored: Resource | None = None) -> FieldGetter:
    """Returns a function that reads a selectable field from a stored object. Raises KeyError for an unknown
    field.

    Pass ``stored`` if the objects are stored in a different API version than ``resource``.
    """
    if (getter := _METADATA_FIELD_GETTERS.get(label)) is not None:
        return getter
    for field in resource.selectable_fields:
        if field.label == label:
            return _build_field_getter((stored or resource).objects.zero, field)
    raise KeyError(label)


def _build_field_getter(zero: Any, field: SelectableField) -> FieldGetter:
    path = (
        _string_attribute_path(zero, field.source_field_paths[0])
        if len(field.source_field_paths) == 1
        else None
    )
    if path is not None:
        return attrgetter(path)
    return lambda obj: get_selectable_field_value(field, obj)


def _string_attribute_path(value: Any, path: str) -> str | None:
    """Converts a JSON field path to a Python attribute path. Returns None if the field is not always a
    string.

    ``value`` is an instance of the kind with default values. It is inspected to find the field's type.
    """
    steps: list[str] = []
    for step in path.split("."):
        if not isinstance(value, msgspec.Struct):
            return None
        name = dict(zip(value.__struct_encode_fields__, value.__struct_fields__, strict=True)).get(step)
        if name is None:
            return None
        steps.append(name)
        value = getattr(value, name)
    return ".".join(steps) if isinstance(value, str) else None


_CHARS_PER_FILTER: Final = 1024
"""Matching an object costs one extra unit of work per this many selector characters."""
_COST_PER_CHAR: Final = 7
"""The estimated CPU cost of parsing one selector character, charged to the event loop's work budget."""


class SelectorCompiler:
    """Compiles and caches the selectors for one served resource. ``stored`` is the resource's storage version."""

    def __init__(self, resource: Resource, stored: Resource) -> None:
        self._resource = resource
        self._stored = stored
        self._known = memoize(1024)(self._compile_selection)
        self._getter = memoize(64)(partial(make_field_getter, resource, stored=stored))

    def compile(self, namespace: str, name: str, label_selector: str, field_selector: str) -> Selection:
        """Compiles a request's namespace, object name and selectors into a ``Selection``. Call this through
        ``offload``, because large selectors are slow. Raises ApiError (400).
        """
        return self._known(namespace, name, label_selector, field_selector)

    def _compile_selection(
        self, namespace: str, name: str, label_selector: str, field_selector: str
    ) -> Selection:
        size = len(label_selector) + len(field_selector)
        charge_loop_work_budget(_COST_PER_CHAR * size)
        if not (name or label_selector or field_selector):
            return Selection(namespace=namespace) if namespace else EVERYTHING
        terms = self._parse_field_terms(name, field_selector)
        try:
            selector = labels.parse_label_selector(label_selector)
        except labels.SelectorError as error:
            raise bad_request(str(error)) from None
        by_label = self._compile_label_filter(selector)
        namespace, name, terms = self._extract_namespace_and_name(namespace, terms)
        index: tuple[str, str] | None = None
        rest = terms
        for term in terms:
            if term.equal and term.field in self._stored.indexed_fields:
                index = (term.field, term.value)
                rest = tuple(other for other in terms if other is not term)
                break
        matches = self._combine_filters(by_label, terms)
        return Selection(
            namespace=namespace,
            name=name,
            matches=matches,
            index=index,
            residual=self._combine_filters(by_label, rest) if index else matches,
            labels=tuple(
                (term.key, term.values)
                for term in selector.requirements
                if term.operator in (labels.EQUALS, labels.DOUBLE_EQUALS, labels.IN)
            ),
            work=1 + size // _CHARS_PER_FILTER,
        )

    def _parse_field_terms(self, name: str, text: str) -> tuple[fields.FieldRequirement, ...]:
        try:
            selector = fields.parse_field_selector(text)
        except fields.FieldSelectorError as error:
            raise bad_request(str(error)) from None
        for term in selector.requirements:
            if not self._resource.accepts_field_label(term.field):
                raise bad_request(self._resource.field_label_error(term.field))
        if not name:
            return selector.requirements
        asked = selector.requires_exact_match(_NAME)
        if asked is not None and asked != name:
            raise bad_request("field-selector metadata.name doesn't match requested name")
        return (*selector.requirements, fields.FieldRequirement(_NAME, True, name))

    def _compile_label_filter(self, selector: labels.Selector) -> Filter | None:
        if selector.empty:
            return None
        matches = selector.matches
        return lambda obj: matches(obj.metadata.labels)

    def _extract_namespace_and_name(
        self, namespace: str, terms: tuple[fields.FieldRequirement, ...]
    ) -> tuple[str, str, tuple[fields.FieldRequirement, ...]]:
        """Returns the namespace and name that the field selector requires, if any, and the selector's
        remaining terms.
        """
        if self._resource.namespaced and not namespace:
            asked = _exact_match_value(terms, _NAMESPACE)
            if asked is not None and not check_dns1123_label(asked):
                namespace = asked
        name = ""
        if namespace or not self._resource.namespaced:
            name = _exact_match_value(terms, _NAME) or ""
            if "/" in name:
                name = ""
        given = {_NAMESPACE: namespace, _NAME: name}
        rest = tuple(term for term in terms if not (term.equal and given.get(term.field) == term.value != ""))
        return namespace, name, rest

    def _combine_filters(
        self, by_label: Filter | None, terms: tuple[fields.FieldRequirement, ...]
    ) -> Filter | None:
        by_field = self._compile_field_filter(terms)
        if by_label is None or by_field is None:
            return by_label or by_field
        return lambda obj: by_label(obj) and by_field(obj)

    def _compile_field_filter(self, terms: tuple[fields.FieldRequirement, ...]) -> Filter | None:
        if not terms:
            return None
        checks = tuple((self._getter(term.field), term.equal, term.value) for term in terms)
        if len(checks) == 1:
            getter, equal, value = checks[0]
            return lambda obj: (getter(obj) == value) is equal
        return lambda obj: all((getter(obj) == value) is equal for getter, equal, value in checks)


def _exact_match_value(terms: tuple[fields.FieldRequirement, ...], field: str) -> str | None:
    return next((term.value for term in terms if term.equal and term.field == field), None)
