"""The `/statusz` and `/flagz` pages, served as plain text or, if the Accept header names their kind, as API
objects.

Source of the semantics: k8s.io/apiserver/pkg/server/statusz and flagz (KEP-4827, KEP-4828).
"""

from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, datetime
from typing import Any, Final

import msgspec

from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.apimachinery.errors import not_acceptable
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.endpoints.encoding import encode_document
from kube.apiserver.endpoints.negotiation import (
    JSON,
    YAML,
    ResponseRepresentation,
    apply_pretty_option,
    parse_accept,
)
from kube.apiserver.http.messages import HttpRequest, HttpResponse, text_response
from kube.base.clock import Clock
from kube.base.process.metrics import BUILD_INFO

KINDS: Final = {"/flagz": "Flagz", "/statusz": "Statusz"}

_COMPONENT: Final = "apiserver"
_GROUP: Final = "config.k8s.io"
_DEPRECATED_VERSION: Final = "v1alpha1"
_VERSIONS: Final = (_DEPRECATED_VERSION, "v1beta1")
_TEXT: Final = "text/plain"
_UNLISTED_PATH_PREFIXES: Final = frozenset(("", "api", "apis", "openid", "openapi", ".well-known"))
_NOT_PARSEABLE_WARNING: Final = (
    "Warning: This endpoint is not meant to be machine parseable, has no formatting compatibility guarantees"
    " and is for debugging purposes only."
)


class ZPages:
    def __init__(
        self, clock: Clock, flags: Callable[[], Mapping[str, str]], features: EnabledFeatureGates = LATEST
    ) -> None:
        gates = {"/flagz": "ComponentFlagz" in features, "/statusz": "ComponentStatusz" in features}
        self.paths = [path for path in KINDS if gates[path]]
        self._version = features.version
        self._clock = clock
        self._flags = flags
        self._started = clock.now()

    def serve(self, request: HttpRequest, paths: Iterable[str]) -> HttpResponse:
        """Serves one of the pages in ``KINDS``. ``paths`` lists all of the server's paths. Raises ApiError 406."""
        name, kind = request.path[1:], KINDS[request.path]
        wanted = _negotiate_format(request.header("Accept"), kind)
        fields, lines = self._statusz_content(paths) if kind == "Statusz" else self._build_flagz_content()
        if wanted is None:
            return text_response(
                200, "\n".join(("", f"{_COMPONENT} {name}", _NOT_PARSEABLE_WARNING, *lines, ""))
            )
        form, version = wanted
        form = apply_pretty_option(form, request.query, request.header("User-Agent"))
        page = {"kind": kind, "apiVersion": f"{_GROUP}/{version}", "metadata": {"name": _COMPONENT}, **fields}
        response = HttpResponse(200, encode_document(msgspec.json.encode(page), form), form.content_type)
        if version == _DEPRECATED_VERSION:
            warning = f"This version of the {name} endpoint is deprecated. Please use a newer version."
            response.headers.append(("Warning", f'299 - "{warning}"'))
        return response

    def _build_flagz_content(self) -> tuple[dict[str, Any], list[str]]:
        """Returns the `/flagz` content as object fields and as text lines."""
        flags = dict(sorted(self._flags().items()))
        return {"flags": flags}, [f"{name}={value}" for name, value in flags.items()]

    def _statusz_content(self, paths: Iterable[str]) -> tuple[dict[str, Any], list[str]]:
        """Returns the `/statusz` content as object fields and as text lines."""
        up = max(0, int(self._clock.now() - self._started))
        started = datetime.fromtimestamp(self._started, UTC)
        folders = sorted(
            f"/{name}" for name in {path.split("/")[1] for path in paths} - _UNLISTED_PATH_PREFIXES
        )
        fields = {
            "startTime": time_from_unix_seconds(self._started),
            "uptimeSeconds": up,
            "goVersion": BUILD_INFO["go_version"],
            "binaryVersion": BUILD_INFO["git_version"].removeprefix("v"),
            "emulationVersion": self._version,
            "paths": folders,
        }
        return fields, [
            "",
            f"Started: {started:%a %b} {started.day:2} {started:%H:%M:%S UTC %Y}",
            f"Up: {up // 3600} hr {up // 60 % 60:02} min {up % 60:02} sec",
            f"Go version: {fields['goVersion']}",
            f"Binary version: {fields['binaryVersion']}",
            f"Emulation version: {fields['emulationVersion']}",
            f"Paths: {' '.join(folders)}",
        ]


def _negotiate_format(accept: str, kind: str) -> tuple[ResponseRepresentation, str] | None:
    """Returns the requested format and API version, or None for plain text. Raises ApiError 406."""
    for clause in parse_accept(accept.strip() or _TEXT):
        given = dict(clause.parameters)
        group, version, wanted = (given.get(name, "") for name in ("g", "v", "as"))
        if not (group or version or wanted) and clause.matches(_TEXT):
            return None
        if (group, wanted) == (_GROUP, kind) and version in _VERSIONS:
            if clause.matches(JSON):
                return ResponseRepresentation(pretty=given.get("pretty") == "1"), version
            if clause.matches(YAML):
                return ResponseRepresentation("yaml"), version
    raise not_acceptable((JSON, YAML, _TEXT))
