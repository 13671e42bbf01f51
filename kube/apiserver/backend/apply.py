"""The bodies and options of apply patches (server-side apply).

Source of the semantics: k8s.io/apiserver/pkg/endpoints/handlers/patch.go (applyPatcher) and ValidatePatchOptions.
"""

from typing import Final

from kube.apimachinery import field
from kube.apimachinery.errors import ApiError, bad_request, conflict, invalid
from kube.apimachinery.field import Path
from kube.apimachinery.json.body_limits import MAX_VALUES, check_content
from kube.apimachinery.json.text import JsonTree, kind_of, may_repeat_keys, parse
from kube.apimachinery.serializer import STRICT, WARN
from kube.apimachinery.yaml import YamlError, warnings_of, yaml_to_json
from kube.apiserver.registry.context import Context
from kube.base.cost import spend
from kube.client.interface import Options, Patch

APPLY_PATCH: Final = "application/apply-patch+yaml"

_NO_OBJECT: Final = "error decoding patch: error unmarshaling JSON: while decoding JSON"
_MAP: Final = "map[string]interface {}"


def check_options(patch: Patch, options: Options) -> None:
    """Raises ApiError (422) for options that don't belong to the type of the patch."""
    if patch.type == APPLY_PATCH:
        errors = [] if options.field_manager else [_MANAGER_MISSING]
    else:
        errors = [] if options.force is None else [_FORCE_GIVEN]
    if errors:
        raise invalid("PatchOptions.meta.k8s.io", "", errors)


_MANAGER_MISSING: Final = field.required(Path("fieldManager"), "is required for apply patch")
_FORCE_GIVEN: Final = field.forbidden(Path("force"), "may not be specified for non-apply patch")


def as_json(data: bytes) -> tuple[bytes, tuple[str, ...]]:
    """A configuration as JSON, with the complaint about repeated keys. Raises YamlError, and ApiError (413).

    It is read as YAML if it may have a key twice, because that complaint has the line of the key.
    """
    if data.lstrip()[:1] == b"{":
        check_content(data)
        if not may_repeat_keys(data):
            return data, ()
    repeated: list[str] = []
    data = yaml_to_json(data, repeated, max_values=MAX_VALUES)
    check_content(data)
    return data, tuple(repeated)


class Configuration:
    """The applied configuration of one request, as a tree."""

    def __init__(self, patch: Patch, field_validation: str) -> None:
        """For ``offload``. Raises ApiError (400)."""
        spend(2 * len(patch.data))
        self._mode = field_validation or WARN
        try:
            data, self._repeated = (
                as_json(patch.data) if patch.repeated is None else (patch.data, patch.repeated)
            )
        except YamlError as error:
            raise undecodable(error) from None
        tree = parse(data)
        if tree is not None and not isinstance(tree, dict):
            raise bad_request(
                f"{_NO_OBJECT}: json: cannot unmarshal {kind_of(tree)} into Go value of type {_MAP}"
            )
        self.tree: JsonTree = tree or {}

    def complain(self, ctx: Context) -> None:
        """Warn of keys that the body has twice. Raises ApiError (400) in strict mode."""
        for text in self._repeated:
            if self._mode == STRICT:
                raise bad_request(f"error strict decoding patch: error converting YAML to JSON: {text}")
            if self._mode == WARN:
                for warning in warnings_of(text):
                    ctx.warn(warning)


def undecodable(error: YamlError) -> ApiError:
    """400 for a body that is neither YAML nor JSON."""
    return bad_request(f"error decoding patch: error converting YAML to JSON: {error.answer}")


def uid_mismatch(ctx: Context, uid: str) -> ApiError:
    """409 for a configuration with the uid of an object that does not exist."""
    why = f"uid mismatch: the provided object specified uid {uid}, and no existing object was found"
    return conflict(ctx.resource.group_resource, ctx.name, why)
