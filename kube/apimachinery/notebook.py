"""Shows an API object as YAML in IPython and Jupyter. The output is plain text, so nothing in it is interpreted."""

from typing import Any, Final

from kube.apimachinery.meta.struct import ApiStruct
lazy from kube.apimachinery.json.text import parse_json
lazy from kube.apimachinery.serializer import encode
lazy from kube.apimachinery.yaml import writer

_HIDDEN: Final = "(hidden)"
_CREDENTIALS: Final = frozendict(
    {
        # kubectl and other tools copy a Secret's data into its annotations.
        "Secret": (("data",), ("stringData",), ("metadata", "annotations")),
        "TokenRequest": (("status", "token"),),
        "TokenReview": (("spec", "token"),),
    }
)
"""The paths whose values are hidden, by kind. A notebook saves its output, and is often shared."""


def install_yaml_display() -> None:
    """Gives all API types the method that IPython looks for. ``ApiStruct`` can't define it, because the
    serializer depends on that class.
    """
    ApiStruct._repr_mimebundle_ = _display_as_yaml  # type: ignore[attr-defined]  # IPython's protocol


def _display_as_yaml(obj: ApiStruct, **_: object) -> dict[str, str] | None:
    """Returns None for a part of an object, or an invalid one. IPython then shows its ``repr``."""
    # Lazy imports: every program imports this module, and PyYAML alone takes 20 ms.
    if not (hasattr(obj, "kind") and hasattr(getattr(obj, "metadata", None), "name")):
        return None
    try:
        tree: Any = parse_json(encode(obj))
    except TypeError:
        return None
    tree.get("metadata", {}).pop("managedFields", None)
    hidden = [path for path in _CREDENTIALS.get(obj.kind, ()) if _hide(tree, *path)]
    note = "# print(kube.to_yaml(obj)) also shows the hidden values.\n" if hidden else ""
    return {"text/plain": note + writer.write(tree).removesuffix("\n")}


def _hide(tree: Any, key: str, *rest: str) -> bool:
    """Replaces the value at a path, or each value of the map there. Returns whether there was one."""
    value = tree.get(key)
    if value and rest:
        return _hide(value, *rest)
    if value:
        tree[key] = dict.fromkeys(value, _HIDDEN) if isinstance(value, dict) else _HIDDEN
    return bool(value)
