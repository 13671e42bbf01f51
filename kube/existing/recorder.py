"""The proxy through which tests reach the cluster. It records their writes, and refuses those that can't be undone."""

from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Final

import msgspec

from kube.apimachinery.errors import ApiError
from kube.apiserver.endpoints.requestinfo import RequestInfo, request_info
from kube.apiserver.http.messages import JSON, HandlerResponse, HttpRequest, HttpResponse
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.unpatched import asyncio
from kube.existing import hazards
from kube.existing.inventory import Inventory, Item, ServedResource
from kube.existing.journal import Journal
from kube.existing.upstream import Upstream, decode_object

_WRITES: Final = ("create", "update", "patch", "delete", "deletecollection")
_STREAMS: Final = ("attach", "exec", "portforward", "proxy")
_ORPHANING_BY_DEFAULT: Final = ("jobs", "replicationcontrollers")


class Recorder:
    def __init__(
        self, upstream: Upstream, tasks: TaskOwner, take_inventory: Callable[[], Awaitable[Inventory]]
    ) -> None:
        self.journals: list[Journal] = []
        """That of the session, if it has one, and then that of the running test."""
        self.refusals: list[str] = []
        self._upstream = upstream
        self._tasks = tasks
        self._take_inventory = take_inventory
        self._writes: set[asyncio.Task[HttpResponse]] = set()

    async def handle(self, request: HttpRequest) -> HandlerResponse:
        info = request_info(request.method, request.path, request.query)
        try:
            if not info.resource or info.verb not in _WRITES or info.subresource in _STREAMS:
                return await self._upstream.forward(request, request.target)
            await request.body()
        except ApiError as error:
            return _build_error_response(error)
        # The write must be recorded even if its client is killed before the response.
        task = self._tasks.start(self._write(request, info), name="write")
        self._writes.add(task)
        task.add_done_callback(self._writes.discard)
        return await asyncio.shield(task)

    async def wait_for_writes(self) -> bool:
        """Returns whether any was under way."""
        writes = tuple(self._writes)
        for task in writes:
            await wait_for_task(task)
        return bool(writes)

    async def _write(self, request: HttpRequest, info: RequestInfo) -> HttpResponse:
        # Every client of Kubernetes reads JSON, even if it prefers protobuf.
        accepted = [each for each in request.header("Accept").split(",") if each.strip().startswith(JSON)]
        request.headers["Accept"] = ",".join((*(each for each in accepted if "as=Table" not in each), JSON))
        request.headers["Accept-Encoding"] = "identity"
        try:
            if not self.journals:
                raise ApiError(
                    405, "MethodNotAllowed", "no test is running, so nothing would undo this write"
                )
            if info.verb.startswith("delete") or info.subresource == "eviction":
                await self._prepare_deletion(request, info)
            elif "dryRun" not in request.query and not (info.verb == "create" and info.subresource):
                return await self._create_or_change(request, info, self.journals[-1])
            return await self._send(request, request.target)
        except ApiError as error:
            return _build_error_response(error)

    async def _prepare_deletion(self, request: HttpRequest, info: RequestInfo) -> None:
        body = await request.body()
        # Kubernetes ignores the options in the query if the request has a body.
        options = decode_object(body) if body else request.query
        if not info.subresource and list(options.get("dryRun") or ()) == ["All"]:
            return
        endpoint, path = _locate(info)
        selectors = {"labelSelector": info.label_selector, "fieldSelector": info.field_selector}
        found = await self._upstream.request("GET", path, None, **({} if info.name else selectors))
        if found is not None:
            for tree in (found,) if info.name else found.get("items") or ():
                if self._is_older(item := Item(endpoint, tree)):
                    raise self._refuse(f"it deletes {item}")
        if info.resource in _ORPHANING_BY_DEFAULT or b"orphan" in (body + request.target.encode()).lower():
            now = await self._take_inventory()  # afterwards, nothing shows whose the dependents were
            for journal in self.journals:
                journal.select_own(now)

    async def _create_or_change(
        self, request: HttpRequest, info: RequestInfo, journal: Journal
    ) -> HttpResponse:
        endpoint, path = _locate(info)
        stored = await self._upstream.request("GET", path) if info.name else None
        old = None if stored is None else Item(endpoint, stored)
        if (rejection := await self._check_by_dry_run(request, info, old)) is not None:
            return rejection
        response = await self._send(request, request.target)
        new = _read_item(endpoint, response)
        if response.status >= 300 or not new.uid:  # a review has no UID, and is not stored
            return response
        body = await request.body()
        added = set(new.finalizers) - set(() if old is None else old.finalizers)
        journal.finalizers |= {each for each in added if each.encode() in body}
        if info.verb == "create" or response.status == 201:
            journal.record_creation(new)
        elif old is not None and old.uid == new.uid and not self._is_created(old):
            if new.tree.get("kind") != old.tree.get("kind"):  # a Scale, or only the metadata
                new = Item(endpoint, await self._upstream.request("GET", path) or old.tree)
            journal.record_change(old, new, of_status=info.subresource == "status")
        return response

    async def _check_by_dry_run(
        self, request: HttpRequest, info: RequestInfo, old: Item | None
    ) -> HttpResponse | None:
        """Returns the server's rejection, if any. Raises ApiError if the write endangers an older object."""
        endpoint, _ = _locate(info)
        unattached = []
        if old is None:
            unattached = hazards.list_unattached_objects(
                endpoint.resource, info.namespace, self.journals[0].before
            )
        if not unattached and not (old is not None and self._is_older(old)):
            return None
        separator = "&" if "?" in request.target else "?"
        response = await self._send(request, f"{request.target}{separator}dryRun=All")
        if response.status >= 300:
            return response
        new = _read_item(endpoint, response)
        if old is not None and (hazard := hazards.find_hazard_of_change(old, new)):
            raise self._refuse(hazard)
        for each in unattached:
            if hazards.would_take_over(new, each):
                raise self._refuse(f"its {new} could take over {each}")
        return None

    async def _send(self, request: HttpRequest, target: str) -> HttpResponse:
        response = await self._upstream.forward(request, target)
        assert isinstance(response, HttpResponse)
        if isinstance(response.body, AsyncGenerator):
            response.body = b"".join([piece async for piece in response.body])
        return response

    def _is_created(self, item: Item) -> bool:
        return any(item.uid in each.created for each in self.journals)

    def _is_older(self, item: Item) -> bool:
        is_own = any(item.uid in each.own for each in self.journals)
        return not is_own and any(each.before.may_contain(item) for each in self.journals)

    def _refuse(self, what: str) -> ApiError:
        """The status is not 403, which a test of permissions would take for the cluster's answer."""
        self.refusals.append(reason := f"{what}, which was there before")
        return ApiError(405, "MethodNotAllowed", f"--kube-kubeconfig refuses this request: {reason}")


def _locate(info: RequestInfo) -> tuple[ServedResource, str]:
    """Returns the resource, and the path of the request without its subresource."""
    endpoint = ServedResource(info.group, info.version, info.resource)
    return endpoint, endpoint.build_path(
        "" if endpoint.resource == "namespaces" else info.namespace, info.name
    )


def _read_item(endpoint: ServedResource, response: HttpResponse) -> Item:
    assert isinstance(response.body, bytes)
    return Item(endpoint, decode_object(response.body))


def _build_error_response(error: ApiError) -> HttpResponse:
    status = {"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": error.code}
    return HttpResponse(
        error.code, msgspec.json.encode(status | {"reason": error.reason, "message": error.message})
    )
