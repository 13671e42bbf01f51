"""The base classes of custom resources, and the annotations for what a Python type can't say."""

import weakref
from collections.abc import Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, ClassVar, Final, Literal, TypedDict, Unpack, dataclass_transform

import msgspec
from msgspec import Meta, Struct, StructMeta

from kube.apimachinery.meta.struct import ApiStruct, shared
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.arguments import require_lists, unknown_argument_error
from kube.base.settings import (
    check_fields,
    warn_if_negative,
)


def cel_rule(
    rule: str,
    message: str = "",
    *,
    message_expression: str = "",
    reason: str = "",
    field_path: str = "",
    optional_old_self: bool = False,
) -> Meta:
    """Returns a CEL validation rule, for a field's ``Annotated`` or a class's ``rules``. Only the server
    evaluates it. The rule names fields as the JSON does: ``self.minReplicas <= self.maxReplicas``.
    """
    given = {
        "rule": rule,
        "message": message,
        "messageExpression": message_expression,
        "reason": reason,
        "fieldPath": field_path,
        "optionalOldSelf": optional_old_self,
    }
    return Meta(extra_json_schema={"x-kubernetes-validations": [{k: v for k, v in given.items() if v}]})


def list_type(kind: Literal["atomic", "set", "map"], *keys: str) -> Meta:
    """Returns the annotation that says how a list is merged: ``list_type("set")``, or ``list_type("map",
    "name")`` with the JSON names of the fields that identify an item.
    """
    by_keys = {"x-kubernetes-list-map-keys": list(keys)} if keys else {}
    return Meta(extra_json_schema={"x-kubernetes-list-type": kind, **by_keys})


class PrinterColumn(Struct, frozen=True):
    """A column of ``kubectl get``."""

    name: str
    """The heading."""
    json_path: str
    """The value's path, such as ``.spec.replicas``."""
    type: Literal["string", "integer", "number", "boolean", "date"] | None = None
    """How the value is shown. By default, this follows from the field's type."""
    description: str = ""
    """What the column means."""
    priority: int = 0
    """If it is above 0, only ``-o wide`` shows the column."""

    def __post_init__(self) -> None:
        check_fields(self)
        warn_if_negative(self, "priority")


class ScaleSubresource(Struct, frozen=True):
    """The paths of the fields that ``kubectl scale`` and the HorizontalPodAutoscaler use."""

    spec_replicas: str = ".spec.replicas"
    """The desired number of replicas."""
    status_replicas: str = ".status.replicas"
    """The observed number of replicas."""
    label_selector: str = ""
    """A string field with the pods' label selector, which the HorizontalPodAutoscaler needs."""

    def __post_init__(self) -> None:
        check_fields(self)


class CrdOptions(TypedDict, total=False):
    """The keywords in the class statement of a ``CustomResource``."""

    group: str
    """The API group, such as ``example.com``. It is required."""
    version: str
    """The API version. The default is ``v1``."""
    kind: str
    """The kind. The default is the name of the class."""
    plural: str
    """The name in URLs. The default is the kind's English plural, in lower case."""
    short_names: Sequence[str]
    """Other names for kubectl."""
    categories: Sequence[str]
    """The groups of resources that ``kubectl get`` can list together, such as ``all``."""
    scope: Literal["Namespaced", "Cluster"]
    """Whether objects have a namespace. By default they do."""
    columns: Sequence[PrinterColumn]
    """The columns of ``kubectl get``."""
    scale: ScaleSubresource
    """Enables the scale subresource."""
    selectable_fields: Sequence[str]
    """The paths of the fields that field selectors can use, such as ``.spec.color``."""
    rules: Sequence[Meta]
    """The results of ``cel_rule`` that apply to the whole object."""


_NOT_INHERITED: Final = ("kind", "plural", "short_names")
_LIST_OPTIONS: Final = ("categories", "columns", "rules", "selectable_fields", "short_names")
_STRUCT_OPTIONS: Final = ("cache_hash", "dict", "eq", "frozen", "gc", "kw_only", "order", "rename", "weakref")

_GIVEN_FIELDS: Final[dict[int, tuple[object, tuple[str, ...]]]] = {}
"""The names of the constructor's arguments, by the id of the instance, with a weak reference that removes the
entry. Equal instances may differ here, so they can't be the keys.
"""


class _ModelMeta(StructMeta):
    """Takes the keywords of the class statement, and makes all fields keyword-only, which msgspec does not
    pass on to subclasses.
    """

    def __new__(cls, name: str, bases: tuple[type, ...], namespace: dict[str, Any], /, **given: Any) -> Any:
        inherited: Mapping[str, Any] = next(
            filter(None, (getattr(each, "_options", {}) for each in bases)), {}
        )
        is_resource = any(getattr(each, "_is_resource", False) for each in bases)
        known = tuple(CrdOptions.__annotations__) if is_resource else ("rules",)
        options = {key: value for key, value in inherited.items() if key not in _NOT_INHERITED}
        options |= {key: given.pop(key) for key in known if key in given}
        if namespace.get("__module__") != __name__:
            for key in given.keys() - _STRUCT_OPTIONS:
                raise unknown_argument_error(f"class {name}", key, known)
        require_lists(f"class {name}", **{key: options.get(key) for key in _LIST_OPTIONS})
        if "group" in options:
            bases = (cls._build_base_with_type_meta(bases, options.setdefault("kind", name), options),)
        namespace["_options"] = frozendict(options)
        # _GIVEN_FIELDS needs weak references, which msgspec allows only with the garbage collector.
        given |= {"gc": True, "weakref": True}
        return super().__new__(cls, name, bases, namespace, **{"kw_only": True, **given})

    if not TYPE_CHECKING:  # type checkers would take this for the signature of each constructor

        def __call__(cls, /, *arguments: Any, **keywords: Any) -> Any:
            instance = super().__call__(*arguments, **keywords)
            key = id(instance)
            reference = weakref.ref(instance, partial(_GIVEN_FIELDS.pop, key))
            _GIVEN_FIELDS[key] = reference, (*cls.__struct_fields__[: len(arguments)], *keywords)
            return instance

    @classmethod
    def _build_base_with_type_meta(cls, bases: tuple[type, ...], kind: str, options: dict[str, Any]) -> type:
        # A class body's annotations are lazy and can't be extended. A base class can.
        namespace = {
            "__module__": __name__,
            "__annotations__": {"api_version": str, "kind": str},
            "api_version": f"{options['group']}/{options.setdefault('version', 'v1')}",
            "kind": kind,
        }
        return StructMeta.__new__(cls, f"_{kind}TypeMeta", bases, namespace, kw_only=True, gc=True)


@dataclass_transform(kw_only_default=True, frozen_default=True, field_specifiers=(msgspec.field,))
class Model(
    ApiStruct,
    metaclass=_ModelMeta,
    frozen=True,
    rename="camel",
    omit_defaults=False,
    forbid_unknown_fields=False,
):
    """The base class for the parts of a custom resource, such as its spec. It is an immutable msgspec Struct
    with keyword-only fields, whose JSON names are in camel case. The class statement takes ``rules``.
    """

    _options: ClassVar[Mapping[str, Any]]

    if TYPE_CHECKING:

        def __init_subclass__(cls, *, rules: Sequence[Meta] = ()) -> None: ...


class CustomResource(Model):
    """The base class of a custom resource: ``class Website(CustomResource, group="example.com")``. The
    keywords are those of ``CrdOptions``. A field named ``status`` enables the status subresource.
    """

    _is_resource: ClassVar[bool] = True

    api_version: str = ""
    """The group and version from the class statement."""
    kind: str = ""
    """The kind from the class statement."""
    metadata: ObjectMeta = shared(ObjectMeta)
    """The object's name, labels and other metadata."""

    if TYPE_CHECKING:

        def __init_subclass__(cls, **options: Unpack[CrdOptions]) -> None: ...


def get_omitted_fields(instance: Model) -> set[str]:
    """Returns the fields that were not passed to the constructor. An instance from the server or from
    ``replace`` has all of its fields.
    """
    entry = _GIVEN_FIELDS.get(id(instance))
    return set() if entry is None else set(instance.__struct_fields__).difference(entry[1])


def get_class_options(cls: type) -> Mapping[str, Any]:
    """Returns the keywords of a ``Model``'s class statement, including inherited ones. Other classes have none."""
    return cls._options if issubclass(cls, Model) else {}
