"""Converts an object to another version with the user's functions.

A conversion never validates, because one failure makes the whole kind unlistable.
"""

import inspect
from collections.abc import Callable
from functools import partial
from typing import Any

from msgspec import UNSET

from kube.apimachinery.errors import InvalidError
from kube.client.classes import codec, incomplete
from kube.client.classes.unchecked import UncheckedDecoder
from kube.client.kinds import get_api_version_and_kind
from kube.sdk.webhooks.webhook import Conversion

Tree = dict[str, Any]


async def convert(conversion: Conversion, tree: Tree, api_version: str) -> Tree:
    classes = {get_api_version_and_kind(each)[0]: each for each in conversion.classes}
    if unknown := {tree["apiVersion"], api_version} - classes.keys():
        raise ValueError(f"convert has no functions for {min(unknown)}")
    source, target = classes[tree["apiVersion"]], classes[api_version]
    decoder = UncheckedDecoder(incomplete.build_placeholder)
    try:
        obj: Any = codec.decode_tree(source, tree)
    except InvalidError:
        obj = decoder.decode(source, tree)
    converted = await _call_functions(conversion, obj, target)
    if any(each.value in (UNSET, None) for each in decoder.misfits):
        # What changes with other placeholders was computed from them, and must not be stored.
        decoder = UncheckedDecoder(partial(incomplete.build_placeholder, is_zero=False))
        result = incomplete.to_tree_without_defaults(converted)
        try:
            other = codec.to_tree(await _call_functions(conversion, decoder.decode(source, tree), target))
        except Exception:  # noqa: BLE001  # the functions need to accept only zero values
            other = incomplete.without_zero_values(result) | {"metadata": result["metadata"]}
        return incomplete.intersect(result, other, tree)
    if not incomplete.has_all_defaults(obj, tree):
        return incomplete.to_tree_without_defaults(converted)
    whole: Tree = codec.to_tree(converted)
    if not decoder.misfits:
        _check_types(target, whole)
    if "status" not in tree and "status" not in incomplete.to_tree_without_defaults(converted):
        whole.pop("status", None)
    return whole


async def call_function(function: Callable[..., Any], obj: Any, **arguments: object) -> Any:
    result = function(obj, **arguments)
    return await result if inspect.isawaitable(result) else result


async def _call_functions(conversion: Conversion, obj: Any, wanted: type) -> Any:
    source = type(obj)
    name = obj.metadata.name
    for target in (conversion.classes[0], wanted):
        if target is not source:
            obj = await call_function(conversion.functions[source, target], obj)
            if not isinstance(obj, target):
                raise TypeError(
                    f"convert has to return a {target.__name__}, but returned {type(obj).__name__}"
                )
            source = target
    if obj.metadata.name != name:
        raise TypeError("convert has to keep the metadata: pass metadata=obj.metadata")
    return obj


def _check_types(cls: type, tree: Tree) -> None:
    """The server would store a value of the wrong type. None is left for an optional field that became required."""
    try:
        codec.decode_tree(cls, tree)
    except InvalidError:
        decoder = UncheckedDecoder()
        decoder.decode(cls, tree)
        if any(each.has_wrong_type and each.value is not None for each in decoder.misfits):
            raise
