"""A client's write, and the requests that the proxy makes of it.

The proxy reads an object before it decides about a write. Someone else can change or replace the object in between, so
the write is sent with a precondition.
"""

from dataclasses import dataclass, replace
from typing import Any, Final, Self

import msgspec

from kube.api.resources.builtin import BUILTIN
from kube.apiserver.endpoints.options import field_manager_from_user_agent
from kube.apiserver.endpoints.requestinfo import RequestInfo, parse_query_bool
from kube.apiserver.http.messages import JSON, HttpRequest, first_query_value
from kube.existing.bodies import decode_body, pin_version
from kube.existing.journal import Journal
from kube.existing.objects import Item, ServedResource, Tree

_NEED_VERSION: Final = frozenset((each.group, each.plural) for each in BUILTIN if each.needs_version)


@dataclass
class ClientWrite:
    http: HttpRequest
    info: RequestInfo
    data: bytes
    body: Any
    """``data`` as a JSON tree, or None if it is empty or malformed."""
    journals: tuple[Journal, ...]
    """Those that were open when it arrived."""
    arrived: float

    @classmethod
    def decode(
        cls, request: HttpRequest, info: RequestInfo, data: bytes, journals: tuple[Journal, ...], now: float
    ) -> Self:
        # Every client of Kubernetes reads JSON, even if it prefers protobuf.
        accepted = [each for each in request.header("Accept").split(",") if each.strip().startswith(JSON)]
        request.headers["Accept"] = ",".join((*(each for each in accepted if "as=Table" not in each), JSON))
        request.headers["Accept-Encoding"] = "identity"
        return cls(request, info, data, decode_body(data, request.header("Content-Type")), journals, now)

    @property
    def journal(self) -> Journal:
        return self.journals[-1]

    @property
    def endpoint(self) -> ServedResource:
        return ServedResource(self.info.group, self.info.version, self.info.resource)

    @property
    def namespace(self) -> str:
        return "" if self.endpoint.resource == "namespaces" else self.info.namespace

    @property
    def sent(self) -> Item:
        """The body as an object, with the name and namespace that it would get."""
        metadata = _as_map(_as_map(self.body).get("metadata"))
        names = {"name": self.info.name or str(metadata.get("name") or ""), "namespace": self.namespace}
        return Item(self.endpoint, _as_map(self.body) | {"metadata": metadata | names})

    @property
    def manager(self) -> str:
        given = first_query_value(self.http.query, "fieldManager")
        return given or field_manager_from_user_agent(self.http.header("User-Agent"))

    @property
    def is_deletion(self) -> bool:
        return self.info.verb.startswith("delete") and not self.info.subresource

    @property
    def may_create(self) -> bool:
        """Whether an update or a patch can create its object."""
        is_apply = "apply-patch" in self.http.header("Content-Type")
        return not self.info.subresource and (is_apply or self.info.verb == "update")

    @property
    def is_dry_run(self) -> bool:
        if self.is_deletion:
            return bool(self._read_delete_options().get("dryRun"))
        if self.info.subresource == "eviction" and self._read_delete_options().get("dryRun"):
            return True
        # An extension's own subresource may ignore the option.
        is_known = self.info.subresource in ("", "scale", "status") or not self.sent.is_custom
        return is_known and bool(self.http.query.get("dryRun"))

    def as_dry_run(self) -> Self:
        if self.is_deletion and isinstance(self.body, dict):
            return self._with_body(self.body | {"dryRun": ["All"]})
        write = self._with_query("dryRun=All")
        write.http.headers["Accept"] = JSON  # the client may ask only for the metadata
        return write

    def for_version(self, old: Item) -> Self:
        """Returns an update that conflicts if the object has changed, or the write itself if it can't get the version."""
        if self.info.verb == "update" and (
            old.is_custom or (self.info.group, self.info.resource) in _NEED_VERSION
        ):
            return self  # the server rejects it without a version, which the client must learn
        pinned = pin_version(self.body, old.version) if old.version else None
        if pinned is None:
            return self
        if self.may_create and isinstance(
            pinned, dict
        ):  # or it would create an object that was deleted meanwhile
            pinned["metadata"].setdefault("uid", old.uid)
        return self._with_body(pinned)

    def for_uid(self, old: Item) -> Self:
        """Returns a deletion, eviction or binding that conflicts if another object has the name."""
        if self.data and not isinstance(self.body, dict):
            return self
        options = self._read_delete_options()
        options["preconditions"] = {"uid": old.uid} | _as_map(options.get("preconditions"))
        if self.is_deletion:
            return self._with_body(options)
        body = _as_map(self.body)
        if self.info.subresource == "eviction":
            return self._with_body(body | {"deleteOptions": options})
        if "binding" in (self.info.subresource, self.info.resource.removesuffix("s")):
            return self._with_body(body | {"metadata": {"uid": old.uid} | _as_map(body.get("metadata"))})
        return self

    def for_list(self, version: str) -> Self:
        """Returns a deletion of a collection that leaves out the objects which are newer than the list."""
        is_malformed = self.data and not isinstance(self.body, dict)
        if not version or is_malformed or "resourceVersion" in self.http.query:
            return self
        # Without a body, Kubernetes would also take the version for a precondition of each object.
        write = self._with_body(self._read_delete_options())
        return write._with_query(f"resourceVersion={version}&resourceVersionMatch=Exact")  # noqa: SLF001  # the same class

    def _read_delete_options(self) -> Tree:
        if not self.is_deletion:
            return dict(_as_map(_as_map(self.body).get("deleteOptions")))
        if self.data:  # Kubernetes then ignores the options in the query
            return dict(_as_map(self.body))
        options: Tree = {}
        for name, values in self.http.query.items():
            if name == "dryRun":
                options[name] = list(values)
            elif name == "propagationPolicy":
                options[name] = values[0]
            elif name == "orphanDependents":
                options[name] = parse_query_bool(values[0])
            elif name == "gracePeriodSeconds":
                options[name] = decode_body(values[0].encode(), JSON)
        return options

    def _with_query(self, query: str) -> Self:
        separator = "&" if "?" in self.http.target else "?"
        request = HttpRequest(
            self.http.method, f"{self.http.target}{separator}{query}", self.http.headers.copy()
        )
        return replace(self, http=request)

    def _with_body(self, body: Any) -> Self:
        request = HttpRequest(self.http.method, self.http.target, self.http.headers.copy())
        if self.info.verb != "patch":  # that of a patch names its kind, and JSON is YAML too
            request.headers["Content-Type"] = JSON
        return replace(self, http=request, data=msgspec.json.encode(body), body=body)


def _as_map(value: object) -> Tree:
    return value if isinstance(value, dict) else {}
