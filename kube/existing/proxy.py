"""The HTTP handler through which the clients reach the cluster. It logs each request as this project's API server does."""

from collections.abc import Callable
from contextlib import suppress
from typing import BinaryIO, Final

import msgspec

from kube.api.resources import build_builtin_resource_table
from kube.apimachinery import serializer
from kube.apimachinery.errors import ApiError
from kube.apiserver.endpoints.requestinfo import RequestInfo, request_info
from kube.apiserver.further_permissions import CHECKED_GROUPS, extra_rbac_rules_for_write, rbac_rules_for_path
from kube.apiserver.http.messages import JSON, HandlerResponse, HttpRequest, HttpResponse
from kube.apiserver.request_log import IN_PROCESS_AGENT, WRITES, LoggedRequest
from kube.base.cache import LruCache
from kube.existing.bodies import build_error_response, decode_body, decode_object
from kube.existing.hazards import STREAMS
from kube.existing.objects import Item, ServedResource
from kube.existing.recorder import Recorder
from kube.existing.request_file import NeededRule, ServedRequest
from kube.existing.upstream import RemoteCluster

_SELF_REVIEWS: Final = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
_SELF_REVIEW: Final = b'{"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}'
_MAX_USERS: Final = 1024


class Proxy:
    def __init__(self, cluster: RemoteCluster, recorder: Recorder, log: BinaryIO) -> None:
        """``log`` is an unbuffered file."""
        self.listeners: list[Callable[[LoggedRequest], None]] = []
        self.token = cluster.issue_token()
        self.fixture_token = cluster.issue_token()
        """The log shows a client with this token as ``Cluster.client``, whose part it plays."""
        self._cluster = cluster
        self._recorder = recorder
        self._log = log
        self._users = LruCache[str, str](_MAX_USERS)
        self._resources = build_builtin_resource_table()

    async def handle(self, request: HttpRequest) -> HandlerResponse:
        info = request_info(request.method, request.path, request.query)
        user = await self._identify_user(request)
        changed = False
        response: HandlerResponse
        try:
            if (
                not info.resource
                or info.subresource in (*STREAMS, "log")
                or request.upgrade
                or info.verb == "watch"
            ):
                response = await self._stream(request, info)
            elif info.verb in WRITES:
                response, changed = await self._recorder.write(request, info)
            else:
                with request.cancel_on_disconnect():
                    response = await self._cluster.send(request, b"")
        except ApiError as error:
            response = build_error_response(error)
        await self._log_request(request, info, user, response, changed=changed)
        return response

    async def _stream(self, request: HttpRequest, info: RequestInfo) -> HandlerResponse:
        if request.upgrade and info.verb in WRITES and info.resource and info.subresource not in STREAMS:
            raise ApiError(400, "BadRequest", "a write can't upgrade its connection")
        response = await self._cluster.stream(request)
        if info.verb == "watch" and response.status < 300:
            resource = ServedResource(info.group, info.version, info.resource).resource
            self._recorder.watches[resource] += 1
            request.ended.append(lambda: self._recorder.watches.subtract([resource]))
        return response

    async def _identify_user(self, request: HttpRequest) -> str:
        """Returns an empty string if the cluster does not say. Kubernetes does since 1.28."""
        if user := request.header("Impersonate-User"):
            return user
        authorization = request.header("Authorization")
        if (known := self._users.get(authorization)) is not None:
            return known
        headers = type(request.headers)({"Authorization": authorization, "Content-Type": JSON})
        with suppress(ApiError):
            response = await self._cluster.send(HttpRequest("POST", _SELF_REVIEWS, headers), _SELF_REVIEW)
            assert isinstance(response.body, bytes)
            if response.status < 300:
                user = decode_object(response.body).get("status", {}).get("userInfo", {}).get("username", "")
            if response.status < 429:
                self._users[authorization] = user
        return user

    async def _log_request(
        self, request: HttpRequest, info: RequestInfo, user: str, response: HandlerResponse, *, changed: bool
    ) -> None:
        agent = request.header("User-Agent").partition("/")[0]
        if request.header("Authorization") == f"Bearer {self.fixture_token}":
            agent = IN_PROCESS_AGENT
        if not info.resource:
            for rule in rbac_rules_for_path(info.verb, info.path):
                self._append(NeededRule(user, agent, "", rule))
            return
        endpoint = ServedResource(info.group, info.version, info.resource)
        data = b""
        if info.verb != "list" and isinstance(response, HttpResponse) and isinstance(response.body, bytes):
            data = response.body if response.status < 300 else b""
        stored = _read_names(endpoint, decode_object(data))
        name = stored.name or info.name
        if not name and info.verb == "create":
            with suppress(ApiError):
                sent = _read_names(
                    endpoint, decode_body(await request.body(), request.header("Content-Type"))
                )
                name = sent.name or str(sent.metadata.get("generateName", ""))
        logged = LoggedRequest(
            user=user,
            agent=agent,
            verb=info.verb,
            group=info.group,
            resource=f"{info.resource}/{info.subresource}".rstrip("/"),
            namespace="" if endpoint.resource == "namespaces" else info.namespace,
            name=name,
            status=response.status,
            changed=changed,
            resource_version=stored.version if stored.name else "",
        )
        self._append(ServedRequest(logged, info.version))
        resource = self._resources.get(info.group, info.version, info.resource)
        if (
            resource
            and info.group in CHECKED_GROUPS
            and info.verb in ("create", "update", "patch")
            and stored.name
        ):
            with suppress(serializer.DecodeError):
                for rule in extra_rbac_rules_for_write(resource.objects.decode(data), info.subresource):
                    self._append(NeededRule(user, agent, stored.namespace, rule))
        for listener in self.listeners:
            listener(logged)

    def _append(self, entry: ServedRequest | NeededRule) -> None:
        self._log.write(msgspec.json.encode(entry) + b"\n")


def _read_names(endpoint: ServedResource, body: object) -> Item:
    """A client, or a pod behind the subresource proxy, may send anything."""
    if isinstance(body, dict) and isinstance(body.get("metadata"), dict):
        return Item(endpoint, body)
    return Item(endpoint, {})
