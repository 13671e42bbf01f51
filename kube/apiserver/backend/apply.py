"""Parses and validates the bodies and options of server-side apply patches.

Source of the semantics: k8s.io/apiserver/pkg/endpoints/handlers/patch.go (applyPatcher) and ValidatePatchOptions.
"""

from typing import Final

from kube.apimachinery import field
from kube.apimachinery.errors import ApiError, bad_request, conflict, invalid
from kube.apimachinery.field import Path
from kube.apimachinery.json.body_limits import MAX_VALUES, enforce_body_limits
from kube.apimachinery.json.text import JsonTree, json_type_name, may_have_duplicate_keys, parse_json
from kube.apimachinery.serializer import STRICT, WARN
from kube.apimachinery.yaml import YamlError, duplicate_key_warnings, yaml_to_json
from kube.apiserver.registry.context import RequestContext
from kube.base.concurrency.cost import charge_loop_work_budget
from kube.client.interface import Patch, RequestOptions

APPLY_PATCH: Final = "application/apply-patch+yaml"

_DECODE_ERROR_PREFIX: Final = "error decoding patch: error unmarshaling JSON: while decoding JSON"
_GO_MAP_TYPE: Final = "map[string]interface {}"


def validate_patch_options(patch: Patch, options: RequestOptions) -> None:
    """Raises ApiError (422) if the options are not valid for the patch type."""
    if patch.type == APPLY_PATCH:
        errors = [] if options.field_manager else [_FIELD_MANAGER_REQUIRED_ERROR]
    else:
        errors = [] if options.force is None else [_FORCE_FORBIDDEN_ERROR]
    if errors:
        raise invalid("PatchOptions.meta.k8s.io", "", errors)


_FIELD_MANAGER_REQUIRED_ERROR: Final = field.required(Path("fieldManager"), "is required for apply patch")
_FORCE_FORBIDDEN_ERROR: Final = field.forbidden(Path("force"), "may not be specified for non-apply patch")


def convert_apply_body_to_json(data: bytes) -> tuple[bytes, tuple[str, ...]]:
    """Converts the body of a server-side apply to JSON. Returns the JSON and an error message for each
    duplicate key. Raises YamlError or ApiError (413).

    A JSON body that may have duplicate keys is parsed as YAML, because only the YAML parser reports their
    line numbers.
    """
    if data.lstrip()[:1] == b"{":
        enforce_body_limits(data)
        if not may_have_duplicate_keys(data):
            return data, ()
    repeated: list[str] = []
    data = yaml_to_json(data, repeated, max_values=MAX_VALUES)
    enforce_body_limits(data)
    return data, tuple(repeated)


class ParsedApplyRequest:
    """The parsed body of one server-side apply request."""

    def __init__(self, patch: Patch, field_validation: str) -> None:
        """Parses the patch. Must be called through ``offload``. Raises ApiError (400)."""
        charge_loop_work_budget(2 * len(patch.data))
        self._mode = field_validation or WARN
        try:
            data, self._repeated = (
                convert_apply_body_to_json(patch.data)
                if patch.repeated is None
                else (patch.data, patch.repeated)
            )
        except YamlError as error:
            raise patch_decode_error(error) from None
        tree = parse_json(data)
        if tree is not None and not isinstance(tree, dict):
            raise bad_request(
                f"{_DECODE_ERROR_PREFIX}: json: cannot unmarshal {json_type_name(tree)} into Go value of type {_GO_MAP_TYPE}"
            )
        self.tree: JsonTree = tree or {}

    def report_duplicate_keys(self, ctx: RequestContext) -> None:
        """Warns about duplicate keys in the body, or raises ApiError (400) in strict mode."""
        for text in self._repeated:
            if self._mode == STRICT:
                subject = "patch" if "1.37" in ctx.features else "YAML"
                raise bad_request(f"error strict decoding {subject}: error converting YAML to JSON: {text}")
            if self._mode == WARN:
                for warning in duplicate_key_warnings(text):
                    ctx.warn(warning)


def patch_decode_error(error: YamlError) -> ApiError:
    """Returns the 400 error for a body that is neither YAML nor JSON."""
    return bad_request(f"error decoding patch: error converting YAML to JSON: {error.answer}")


def uid_mismatch_error(ctx: RequestContext, uid: str) -> ApiError:
    """Returns the 409 error for applying a configuration with a UID when the object does not exist."""
    why = f"uid mismatch: the provided object specified uid {uid}, and no existing object was found"
    return conflict(ctx.resource.group_resource, ctx.name, why)
