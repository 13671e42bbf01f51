"""Sends the clients' writes. It enters each in the journal first, and refuses those that can't be undone.

A write is preceded by a read of its object. If that is someone else's, a dry run then shows what the write would do.
The write itself gets a precondition, and starts over if the object has changed meanwhile. So the
journal never takes someone else's simultaneous change for the test's.
"""

from collections import Counter
from contextlib import AsyncExitStack, suppress
from typing import Final, NamedTuple

from kube.apimachinery.errors import ApiError
from kube.apimachinery.patch.merge import apply_merge_patch
from kube.apiserver.backend.retry_queue import RetryQueue
from kube.apiserver.endpoints.requestinfo import RequestInfo
from kube.apiserver.http.messages import HttpRequest, HttpResponse
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.unpatched import asyncio
from kube.client.errors import ConnectionFailedError
from kube.existing import hazards
from kube.existing.bodies import build_error_response, decode_object
from kube.existing.changes import JournaledWrite
from kube.existing.client_write import ClientWrite
from kube.existing.creations import Creation
from kube.existing.handle import REFUSAL
from kube.existing.inventory import take_inventory
from kube.existing.journal import Journal
from kube.existing.objects import Inventory, Item, ServedResource, Tree
from kube.existing.upstream import Upstream

LATE_SECONDS: Final = 10.0
"""How long the server may still carry out a write after its connection has broken or it has timed out."""
_MAX_ATTEMPTS: Final = 10
_ORPHANING_BY_DEFAULT: Final = ("jobs", "replicationcontrollers")
_NAMESPACES: Final = ServedResource("", "v1", "namespaces")
_PODS: Final = ServedResource("", "v1", "pods")
_CRDS: Final = ServedResource("apiextensions.k8s.io", "v1", "customresourcedefinitions")


class WriteOutcome(NamedTuple):
    response: HttpResponse
    changed: bool = False
    """Whether the write has changed a stored object."""


class Recorder:
    def __init__(self, upstream: Upstream, tasks: TaskOwner, clock: Clock) -> None:
        self.journals: list[Journal] = []
        """That of the session, if it has one, and then that of the running test."""
        self.refusals: list[str] = []
        self.watches = Counter[str]()
        """The number of the clients' open watches for each resource."""
        self.delay_seconds = 0.0
        """The total time between the arrival of each write and its sending."""
        self.write_count = 0
        """Grows whenever the journal gets an entry."""
        self._upstream = upstream
        self._tasks = tasks
        self._clock = clock
        self._retries = RetryQueue()
        self._writes: set[asyncio.Task[WriteOutcome | ApiError]] = set()

    async def write(self, request: HttpRequest, info: RequestInfo) -> WriteOutcome:
        """Raises ApiError."""
        data = await request.body()
        if not self.journals:
            raise ApiError(405, "MethodNotAllowed", "no test is running, so nothing would undo this write")
        write = ClientWrite.decode(request, info, data, tuple(self.journals), self._clock.monotonic())

        async def finish() -> WriteOutcome | ApiError:
            try:
                return await self._dispatch(write)
            except ApiError as error:
                return error

        # The write must be recorded even if its client is killed before the response.
        task = self._tasks.start(finish(), name="write")
        self._writes.add(task)
        task.add_done_callback(self._writes.discard)
        outcome = await asyncio.shield(task)
        if isinstance(outcome, ApiError):
            raise outcome
        return outcome

    def has_recorded_since(self, write_count: int) -> bool:
        """A write that is under way counts, because it may still get an entry."""
        return self.write_count != write_count or bool(self._writes)

    async def wait_for_writes(self) -> None:
        for task in tuple(self._writes):
            await wait_for_task(task)

    async def resolve_creations(self, journal: Journal, *, is_final: bool = False) -> None:
        """Looks for the objects of the requests whose responses were lost.

        With ``is_final``, it gives up on those that stay in doubt, and adds them to the journal's failures.
        """
        for creation in tuple(journal.creations):
            if not creation.has_failed:
                continue
            is_over = self._clock.monotonic() >= creation.open_until
            taken = [journal.before.items, *(each.created for each in (journal, *self.journals))]
            try:
                named = await self._list_namesakes(creation.sent)
            except ApiError:
                continue  # it stays in the journal
            found, possible = creation.identify(
                each for each in named if not any(each.uid in uids for uids in taken)
            )
            if creation not in journal.creations:
                continue  # a simultaneous call has resolved it
            if found is not None:
                journal.record_creation(found)
            elif not is_over or (possible and not is_final):
                continue
            journal.creations.remove(creation)
            journal.failures += [
                f"{each} was kept, although a request whose response was lost may have created it"
                for each in possible
                if not await self._is_known_as_own(each, [journal])
            ]

    async def _list_namesakes(self, sent: Item) -> list[Item]:
        found = await self._upstream.request("GET", sent.path)
        if found is None:
            return []
        trees = [found] if sent.name else found.get("items") or ()
        return [Item(sent.endpoint, each) for each in trees]

    async def _dispatch(self, write: ClientWrite) -> WriteOutcome:
        info = write.info
        if write.is_dry_run:
            return WriteOutcome(await self._send(write))
        await self.resolve_creations(write.journal)  # the sooner, the fewer changes hide whose an object is
        write.journal.managers.add(write.manager)
        if info.verb == "deletecollection":
            return await self._delete_collection(write)
        target = write.sent
        subresource = info.subresource
        if target.resource == "bindings":  # the older form of pods/binding
            target = target._replace(endpoint=_PODS)
            subresource = "binding"
        elif info.verb == "create" and not subresource:
            return await self._create(write, await self._find_namesakes(target))
        old = await self._read(target)
        async with AsyncExitStack() as queued:
            for attempt in range(_MAX_ATTEMPTS):
                outcome = await self._write_to(write, old, subresource)
                if outcome.response.status not in (404, 409):
                    break
                current = await self._read(target)
                if (current and current.version) == (old and old.version):
                    break  # the client would have got this response without the proxy too
                if current is not None and not attempt:
                    await queued.enter_async_context(self._retries.hold(current.resource, current.uid))
                    current = await self._read(target)
                old = current
        return outcome

    async def _write_to(self, write: ClientWrite, old: Item | None, subresource: str) -> WriteOutcome:
        if old is None:
            if write.may_create:
                return await self._create(write, [])
            return WriteOutcome(await self._fetch_not_found(write))
        if write.is_deletion:
            return await self._delete(write.for_uid(old), [old])
        if hazard := hazards.find_hazard_of_subresource(subresource, old):
            await self._refuse_unless_own(old, hazard)
            response = await self._send(write.for_uid(old))
            return WriteOutcome(response, response.status < 300)
        if write.info.verb in ("update", "patch"):
            return await self._update(write.for_version(old), old)
        return WriteOutcome(await self._send(write))  # a token

    async def _fetch_not_found(self, write: ClientWrite) -> HttpResponse:
        """Returns the server's own error. The write itself could hit an object that someone else has just created."""
        response = await self._send(write.as_dry_run())
        if response.status < 300:
            return build_error_response(
                ApiError(409, "Conflict", f"{write.sent} has just been created: try again")
            )
        return response

    async def _find_namesakes(self, sent: Item) -> list[Item]:
        """A list for each ``generateName`` would cost too much, so only the objects from before the test count there."""
        if not sent.name:
            return []
        try:
            return await self._list_namesakes(sent)
        except ApiError as error:
            if error.code not in (400, 403, 405):  # a review can't be read
                raise
            return []

    async def _read(self, sent: Item) -> Item | None:
        found = await self._list_namesakes(sent) if sent.name else []
        return found[0] if found else None

    async def _delete_collection(self, write: ClientWrite) -> WriteOutcome:
        selectors = {"labelSelector": write.info.label_selector, "fieldSelector": write.info.field_selector}
        path = write.endpoint.build_path(write.namespace)
        found = await self._upstream.request("GET", path, query=selectors) or {}
        items = [Item(write.endpoint, each) for each in found.get("items") or ()]
        return await self._delete(write.for_list(Item(write.endpoint, found).version), items)

    async def _delete(self, write: ClientWrite, items: list[Item]) -> WriteOutcome:
        for each in items:
            if self._is_older(each) or not each.is_terminating:
                await self._refuse_unless_own(each, f"it deletes {each}")
        may_orphan = "orphan" in f"{write.body}{write.http.target}".lower()
        if may_orphan or write.info.resource in _ORPHANING_BY_DEFAULT:
            await self._find_own_objects()  # afterwards, nothing shows whose the dependents were
        response = await self._send(write)
        return WriteOutcome(
            response, response.status < 300 and not all(each.is_terminating for each in items)
        )

    async def _create(self, write: ClientWrite, namesakes: list[Item]) -> WriteOutcome:
        journal, sent = write.journal, write.sent
        before = write.journals[0].before
        if unattached := hazards.list_unattached_objects(sent.resource, write.info.namespace, before):
            response = await self._send(write.as_dry_run())
            if response.status >= 300:
                return WriteOutcome(response)
            new = _read_item(write.endpoint, response)
            for each in unattached:
                if hazards.would_take_over(new, each):
                    raise self._refuse(f"its {new} could take over {each}", each)
        journal.record_finalizers(write.body, None)
        creation = Creation(sent, write.manager, frozenset(each.uid for each in namesakes), write.may_create)
        if sent.name or sent.metadata.get("generateName"):
            journal.creations.append(creation)
        self.write_count += 1
        try:
            response = await self._send(write)
            late = _find_lateness(response)
        except ConnectionFailedError as error:
            self._close_creation(journal, creation, None if error.refused else LATE_SECONDS)
            raise
        new = _read_item(write.endpoint, response)
        is_stored = response.status < 300 and bool(new.uid)  # a review has no UID
        if is_stored and (write.info.verb == "create" or response.status == 201):
            journal.record_creation(new)
        elif is_stored and not await self._is_known_as_own(new, self.journals):
            journal.failures.append(
                f"{new} is not restored: someone else created it just before the test's write"
            )
        self._close_creation(journal, creation, late)
        return WriteOutcome(response, is_stored)

    def _close_creation(self, journal: Journal, creation: Creation, late: float | None) -> None:
        if late is not None:
            creation.open_until = self._clock.monotonic() + late
        elif creation in journal.creations:
            journal.creations.remove(creation)

    async def _update(self, write: ClientWrite, old: Item) -> WriteOutcome:
        journal = write.journal
        journal.record_finalizers(write.body, old)
        is_created = any(old.uid in each.created for each in self.journals)
        if not is_created and not await self._is_known_as_own(old, [journal]):
            return await self._change(write, old)
        response = await self._send(write)
        if response.status == 201:  # it was deleted just before
            self.write_count += 1
            journal.record_creation(_read_item(write.endpoint, response))
        return _compare_versions(old, response)

    async def _change(self, write: ClientWrite, old: Item) -> WriteOutcome:
        """Updates an object that may be someone else's."""
        response = await self._send(write.as_dry_run())
        if response.status >= 300:
            return WriteOutcome(response)
        predicted = await self._read_result(old, response)
        if hazard := hazards.find_hazard_of_change(old, predicted):
            await self._refuse_unless_own(old, hazard)
        entry = JournaledWrite(old.tree, predicted.tree, of_status=write.info.subresource == "status")
        change = write.journal.record_change(old, entry, write.manager)
        self.write_count += 1
        try:
            response = await self._send(write)
        except ConnectionFailedError as error:
            entry.open_until = self._clock.monotonic() + LATE_SECONDS
            if error.refused:
                change.writes.remove(entry)
            raise
        new = _read_item(write.endpoint, response)
        if response.status < 300:
            is_whole = new.tree.get("kind") == old.tree.get("kind")  # not a Scale, or only the metadata
            change.confirm(entry, new.tree if is_whole else predicted.tree)
        elif (late := _find_lateness(response)) is None:
            change.writes.remove(entry)
        else:
            entry.open_until = self._clock.monotonic() + late
        if response.status == 201:  # it was deleted just before
            write.journal.record_creation(new)
        return _compare_versions(old, response)

    async def _read_result(self, old: Item, response: HttpResponse) -> Item:
        """Returns the whole object, also if the response is a Scale."""
        new = _read_item(old.endpoint, response)
        if new.tree.get("kind") != "Scale" or old.tree.get("kind") == "Scale":
            return new
        path = ".spec.replicas"
        if old.is_custom:
            crd = await self._upstream.request("GET", _CRDS.build_path(name=old.resource)) or {}
            for each in crd.get("spec", {}).get("versions", ()):
                if each["name"] == old.endpoint.version:
                    path = each["subresources"]["scale"]["specReplicasPath"]
        patch = new.spec.get("replicas", 0)
        for key in reversed(path.strip(".").split(".")):
            patch = {key: patch}
        return Item(old.endpoint, apply_merge_patch(old.tree, patch))

    async def _send(self, write: ClientWrite) -> HttpResponse:
        if not write.is_dry_run:
            self.delay_seconds += self._clock.monotonic() - write.arrived
        return await self._upstream.send(write.http, write.data)

    async def _is_known_as_own(self, item: Item, journals: list[Journal]) -> bool:
        """Checks the ties that need no inventory."""
        if any(each.claim(item) for each in journals):
            return True
        if item.namespace and not all(item.uid in each.before.items for each in journals):
            namespace = Item(_NAMESPACES, {})
            with suppress(ApiError):  # the user may lack the right to read it
                path = _NAMESPACES.build_path(name=item.namespace)
                namespace = Item(_NAMESPACES, await self._upstream.request("GET", path) or {})
            for journal in journals:
                if journal.claim(namespace):
                    journal.own[item.uid] = item
                    return True
        return False

    async def _find_own_objects(self) -> Inventory:
        now = await take_inventory(self._upstream)
        for journal in self.journals:
            journal.select_own(now)
        return now

    async def _refuse_unless_own(self, item: Item, what: str) -> None:
        if await self._is_known_as_own(item, self.journals):
            return
        if not all(item.uid in each.before.items for each in self.journals):
            now = await self._find_own_objects()
            if any(each.claim(item) for each in self.journals) or not now.may_contain(item):
                return
        raise self._refuse(what, item)

    def _is_older(self, item: Item) -> bool:
        return any(each.before.may_contain(item) for each in self.journals)

    def _refuse(self, what: str, item: Item) -> ApiError:
        """The status is not 403, which a test of permissions would take for the cluster's answer."""
        why = "which was there before" if self._is_older(item) else "which someone else has created"
        self.refusals.append(f"{what}, {why}")
        return ApiError(405, "MethodNotAllowed", f"{REFUSAL}: {what}, {why}")


def _compare_versions(old: Item, response: HttpResponse) -> WriteOutcome:
    return WriteOutcome(
        response, response.status < 300 and _read_item(old.endpoint, response).version != old.version
    )


def _find_lateness(response: HttpResponse) -> float | None:
    """Returns None if the response says whether the write was stored. Otherwise returns for how long it still may be."""
    if response.status < 500:
        return None
    # With any other error of its own, such as a failed webhook, the API server has finished with the request.
    is_final = response.status != 504 and _read_tree(response).get("kind") == "Status"
    return 0.0 if is_final else LATE_SECONDS


def _read_tree(response: HttpResponse) -> Tree:
    assert isinstance(response.body, bytes)
    return decode_object(response.body)


def _read_item(endpoint: ServedResource, response: HttpResponse) -> Item:
    return Item(endpoint, _read_tree(response))
