"""Validates ConfigMaps and Secrets.

Source of the semantics: pkg/apis/core/validation; the API pages "ConfigMaps" and "Secrets"; KEP-1412 (immutable).
"""

import json
from collections.abc import Mapping
from typing import Final

from kube.api.helpers import legacy_tokens
from kube.api.types.core_v1 import ConfigMap, Secret
from kube.api.validation_base import metadata
from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.base.concurrency.cost import charge_loop_work_budget

MAX_SIZE: Final = 1024 * 1024
"""The maximum total size of all values, in bytes."""
_COST_PER_KEY: Final = 20
"""The estimated CPU time to validate one key, in the units of `kube.base.concurrency.cost`."""

_IMMUTABLE: Final = "field is immutable when `immutable` is set"
_JSON_KEY_BY_SECRET_TYPE: Final = frozendict(
    {
        "kubernetes.io/dockercfg": ".dockercfg",
        "kubernetes.io/dockerconfigjson": ".dockerconfigjson",
    }
)


def validate_config_map(config_map: ConfigMap, field: Field) -> None:
    metadata.validate_object_meta(config_map.metadata, True, names.name_is_dns_subdomain, field)
    charge_loop_work_budget(_COST_PER_KEY * len(config_map.data))
    size = 0
    for key, text in config_map.data.items():
        field.child("data").key(key).check(key, names.check_config_map_key)
        if key in config_map.binary_data:
            field.child("data").key(key).report_invalid(key, "duplicate of key present in binaryData")
        size += len(text) if text.isascii() else len(text.encode(errors="surrogatepass"))
    size += _validate_binary_data(config_map.binary_data, field.child("binaryData"))
    if size > MAX_SIZE:
        field.too_long(MAX_SIZE)


def _validate_binary_data(data: Mapping[str, bytes], field: Field) -> int:
    charge_loop_work_budget(_COST_PER_KEY * len(data))
    size = 0
    for key, value in data.items():
        field.key(key).check(key, names.check_config_map_key)
        size += len(value)
    return size


def _validate_immutable_update(new: ConfigMap | Secret, old: ConfigMap | Secret, field: Field) -> None:
    if not old.immutable:
        return
    if not new.immutable:
        field.child("immutable").forbidden(_IMMUTABLE)
    if new.data != old.data:
        field.child("data").forbidden(_IMMUTABLE)
    if isinstance(new, ConfigMap) and isinstance(old, ConfigMap) and new.binary_data != old.binary_data:
        field.child("binaryData").forbidden(_IMMUTABLE)


def validate_config_map_update(new: ConfigMap, old: ConfigMap, field: Field) -> None:
    metadata.validate_object_meta_update(new.metadata, old.metadata, field)
    _validate_immutable_update(new, old, field)
    validate_config_map(new, field)


def validate_secret(secret: Secret, field: Field) -> None:
    metadata.validate_object_meta(secret.metadata, True, names.name_is_dns_subdomain, field)
    if _validate_binary_data(secret.data, field.child("data")) > MAX_SIZE:
        field.child("data").too_long(MAX_SIZE)
    match secret.type:
        case legacy_tokens.TYPE:
            if not secret.metadata.annotations.get(legacy_tokens.ACCOUNT_NAME):
                field.child("metadata", "annotations").key(legacy_tokens.ACCOUNT_NAME).required()
        case "kubernetes.io/dockercfg" | "kubernetes.io/dockerconfigjson":
            _validate_json(secret, _JSON_KEY_BY_SECRET_TYPE[secret.type], field.child("data"))
        case "kubernetes.io/basic-auth":
            if "username" not in secret.data and "password" not in secret.data:
                field.child("data").key("username").required()
                field.child("data").key("password").required()
        case "kubernetes.io/ssh-auth":
            if not secret.data.get("ssh-privatekey"):
                field.child("data").key("ssh-privatekey").required()
        case "kubernetes.io/tls":
            for key in ("tls.crt", "tls.key"):
                if key not in secret.data:
                    field.child("data").key(key).required()


def _validate_json(secret: Secret, key: str, field: Field) -> None:
    content = secret.data.get(key)
    if content is None:
        field.key(key).required()
    elif fault := _json_object_error(content):
        field.key(key).report_invalid("<secret contents redacted>", fault)


_GO_JSON_TYPE_NAMES: Final = frozendict(
    {str: "string", bool: "bool", int: "number", float: "number", list: "array"}
)


def _json_object_error(content: bytes) -> str:
    """Returns the error that Go's encoding/json gives if the bytes are not a JSON object, or an empty string."""
    try:
        value = json.loads(content.decode(errors="replace"))
    except json.JSONDecodeError as error:
        if error.pos >= len(error.doc.rstrip()):
            return "unexpected end of JSON input"
        return f"invalid character {error.doc[error.pos]!r} looking for beginning of value"
    if value is None or isinstance(value, dict):
        return ""
    return f"json: cannot unmarshal {_GO_JSON_TYPE_NAMES[type(value)]} into Go value of type map[string]interface {{}}"


def validate_secret_update(new: Secret, old: Secret, field: Field) -> None:
    metadata.validate_object_meta_update(new.metadata, old.metadata, field)
    field.check_immutable(new, old, "type")
    _validate_immutable_update(new, old, field)
    validate_secret(new, field)
