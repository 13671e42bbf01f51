"""Masks the inline values of a dump that can hold credentials, and that the model does not need. Does no I/O."""

import re
from typing import Any, Final

MASK_PREFIX: Final = "masked-value-"
MASKED_FIELDS: Final = (
    "annotations",
    "args",
    "command",
    "env",
    "grpc",
    "httpGet",
    "lifecycle",
    "volumeAttributes",
)
"""An admission policy that reads one of these can't be evaluated on a masked dump."""

_FREE_TEXT: Final = frozenset(
    ("args", "command", "mountOptions", "options", "parameters", "repository", "volumeAttributes")
)
_FREE_TEXT_BY_PARENT: Final = frozendict(
    {
        "clientConfig": "url",
        "env": "value",
        "grpc": "service",
        "httpGet": "path",
        "httpHeaders": "value",
        "service": "path",
        "terminated": "message",
    }
)
_READ_ANNOTATIONS: Final = re.compile(
    r"(?!kubectl\.|service\.beta\.|kubernetes\.io/(change-cause|description)|.*ingress\.)"
    r"([\w.-]+\.)?(kubernetes\.io|(x-)?k8s\.io|kube-actors\.dev)/.*"
    r"|openshift\.io/node-selector|deprecated\.daemonset\.template\.generation"
)
"""The annotations that Kubernetes' components and the simulation may read."""
_SIMULATED_COMMAND: Final = re.compile(
    r"((/bin/)?(ba)?sh -c )?((sleep|exit) (infinity|[\d.]+[smhd]?)[ ;&]*)+"
)
"""Such a command decides how long a simulated container runs."""


class Masker:
    """Equal values get equal masks, so that controllers still find the revision that matches a pod template."""

    def __init__(self) -> None:
        self._masks = {each: each for each in ("", "true", "false")}

    def mask_object(self, tree: dict[str, Any], *, is_custom: bool) -> Any:
        if (
            tree.get("kind") == "CustomResourceDefinition"
        ):  # the names in its schema are not fields of its own
            return tree | {"metadata": self._mask_fields(tree["metadata"])}
        if is_custom:
            identity = {key: tree[key] for key in ("apiVersion", "kind", "metadata")}
            return self._mask_strings(tree) | self._mask_fields(identity)
        return self._mask_fields(tree)

    def _mask_fields(self, tree: Any, parent: str = "") -> Any:
        if isinstance(tree, list):
            return [self._mask_fields(each, parent) for each in tree]
        if not isinstance(tree, dict) or parent.lower().endswith(("labels", "selector")):
            return tree
        return {
            key: self._mask_strings(value)
            if _is_free_text(tree, key, parent)
            else self._mask_fields(value, key)
            for key, value in tree.items()
        }

    def _mask_strings(self, tree: Any) -> Any:
        if isinstance(tree, str):
            return self._masks.setdefault(tree, f"{MASK_PREFIX}{len(self._masks)}")
        if isinstance(tree, list):
            return [self._mask_strings(each) for each in tree]
        if isinstance(tree, dict):
            # The scale subresource of a custom resource reads a selector.
            return {
                key: value if key.lower().endswith("selector") else self._mask_strings(value)
                for key, value in tree.items()
            }
        return tree


def _is_free_text(tree: dict[str, Any], key: str, parent: str) -> bool:
    if parent == "annotations":
        return not _READ_ANNOTATIONS.fullmatch(key)
    if key in ("command", "args") and isinstance(tree[key], list):
        words = (*(tree.get("command") or ()), *(tree.get("args") or ()))
        return not _SIMULATED_COMMAND.fullmatch(" ".join(map(str, words)))
    return key in _FREE_TEXT or _FREE_TEXT_BY_PARENT.get(parent) == key
