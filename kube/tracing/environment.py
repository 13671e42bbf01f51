"""The environment variables that configure the export of traces.

The semantics follow the OpenTelemetry specification ("Environment Variable Specification" and "OTLP
Exporter").
"""

import re
from collections.abc import Mapping
from typing import Final
from urllib.parse import unquote

from msgspec import Struct

from kube.base.logging import get_logger

_OTLP_ENV_PREFIXES: Final = ("OTEL_EXPORTER_OTLP_TRACES_", "OTEL_EXPORTER_OTLP_")
"""Environment variable prefixes, in order of precedence."""
_RESOURCE_ATTRIBUTES_ENV_VAR: Final = "OTEL_RESOURCE_ATTRIBUTES"
_SUPPORTED_ENV_VARS: Final = frozenset(
    (
        _RESOURCE_ATTRIBUTES_ENV_VAR,
        *(prefix + name for prefix in _OTLP_ENV_PREFIXES for name in ("HEADERS", "TIMEOUT", "COMPRESSION")),
    )
)
_HEADER_PATTERN: Final = re.compile(r"[0-9A-Za-z_.-]+=[ -~]*")
"""Matches a header that is valid in both HTTP and gRPC."""
_ATTRIBUTE_PATTERN: Final = re.compile(r"[^=]+=.*", re.DOTALL)
_MILLISECONDS_PATTERN: Final = re.compile(r"[1-9][0-9]{0,8}")
_COMPRESSION_PATTERN: Final = re.compile(r"gzip|none")

log = get_logger(__name__)


class ExportSettings(Struct, frozen=True, kw_only=True):
    headers: Mapping[str, str] = {}
    """The header names are lowercase."""
    resource_attributes: Mapping[str, str] = {}
    timeout: float = 10.0
    """The timeout of one export request, in seconds."""
    gzip: bool = False


DEFAULTS: Final = ExportSettings()


def read_export_settings(environ: Mapping[str, str]) -> ExportSettings:
    """Reads the export settings. Unsupported OTEL_ environment variables and invalid values are ignored with
    a warning.
    """
    given = {name: value.strip() for name, value in environ.items() if name.startswith("OTEL_") and value}
    if unused := sorted(given.keys() - _SUPPORTED_ENV_VARS):
        log.warning("these variables have no effect on the cluster's traces", variables=", ".join(unused))

    def find_variable_name(suffix: str) -> str:
        return next((prefix + suffix for prefix in _OTLP_ENV_PREFIXES if prefix + suffix in given), "")

    def get_valid_value(suffix: str, valid: re.Pattern[str], expected: str) -> str:
        name = find_variable_name(suffix)
        if name and not valid.fullmatch(given[name]):
            log.warning("an invalid environment variable is ignored", variable=name, expected=expected)
            return ""
        return given.get(name, "")

    headers = _parse_key_value_list(given, find_variable_name("HEADERS"), _HEADER_PATTERN)
    timeout = get_valid_value("TIMEOUT", _MILLISECONDS_PATTERN, "a positive number of milliseconds")
    return ExportSettings(
        headers={name.lower(): text for name, text in headers.items()},
        resource_attributes=_parse_key_value_list(given, _RESOURCE_ATTRIBUTES_ENV_VAR, _ATTRIBUTE_PATTERN),
        timeout=int(timeout) / 1000 if timeout else DEFAULTS.timeout,
        gzip=get_valid_value("COMPRESSION", _COMPRESSION_PATTERN, "gzip or none") == "gzip",
    )


def _parse_key_value_list(given: Mapping[str, str], name: str, valid: re.Pattern[str]) -> dict[str, str]:
    """Parses ``a=1,b=2`` with percent-encoded values. Entries are never logged, because headers may contain secrets."""
    found = {}
    for number, entry in enumerate(given.get(name, "").split(","), 1):
        key, equals, encoded = (part.strip() for part in entry.partition("="))
        if valid.fullmatch(f"{key}{equals}{unquote(encoded)}"):
            found[key] = unquote(encoded)
        elif entry.strip():
            log.warning("an invalid entry is ignored", variable=name, entry=number, expected="name=value")
    return found
