"""Runs a controller one reconcile at a time, so that a test can show what it leaves alone.

The test fills the caches and scripts the server's responses, which makes stale caches and races repeatable.
"""

import asyncio
import json
from collections import defaultdict
from functools import partial
from types import SimpleNamespace

from kube.apimachinery.errors import ApiError, conflict, forbidden, from_status, internal_error, not_found
from kube.apimachinery.meta.v1 import Status, StatusCause
from kube.base.chance import SeededRandom
from kube.base.metrics import Metrics
from kube.client.cache.store import Indexer
from kube.client.interface import ObjectList
from kube.client.typed import TypedClient
from kube.client.workqueue import NotYetError
from kube.controllers.initializers import INITIALIZERS
from tests.clock import FakeClock
from tests.variants import vary

NOT_FOUND = not_found("objects", "any")
CONFLICT = conflict("objects", "any")
FAILURE = internal_error("the store is down")
NAMESPACE_TERMINATING = forbidden("objects", "any", "no").with_causes(
    StatusCause(reason="NamespaceTerminating")
)


def in_shop(*objects):
    """Moves the objects out of ``default``, where a request that has lost its namespace would go too."""
    return [vary(each, metadata={"namespace": each.metadata.namespace and "shop"}) for each in objects]


class Stepper:
    def __init__(self, controller, *cached, responses=None, resources=None):
        """``controller`` is a name or a factory. ``responses`` maps a request, such as ``get pods/web``, to an object
        or an error, which is used once. Otherwise reads return the cached objects, and writes succeed without effect.
        """
        self.clock = FakeClock()
        self.responses = dict(responses or {})
        self.written = None
        """The object or patch of the latest write."""
        self.requests = []
        self.events = []
        """The object and the message of each."""
        self.metrics = Metrics()
        self._actions = []
        self.client = TypedClient(self, resources=resources)
        self._caches = defaultdict(Indexer)
        self._handlers = defaultdict(list)
        environment = SimpleNamespace(
            client=self.client,
            listers=self,
            recorder=self,
            now=self.clock.now,
            monotonic=self.clock.monotonic,
            metrics=self.metrics,
            rng=SeededRandom(1),
            rest=partial(asyncio.sleep, 0),
            gather=lambda calls: asyncio.gather(*(call() for call in calls), return_exceptions=True),
            enqueue_after=lambda key, _: self._actions.append(f"enqueue {key}"),
        )
        self.controller = INITIALIZERS.get(controller, controller)(environment)
        for watch in self.controller.watches():
            if watch.keys:
                self._handlers[self.client.resource(watch.kind).gvr].append(watch.keys)
            for name, function in watch.indexes.items():
                self.lister(watch.kind).add_index(name, function)
        for obj in cached:
            self.put(obj)

    def put(self, obj):
        """Adds or updates a cached object, and returns the keys that the controller enqueues."""
        return self._notify(type(obj), self.lister(type(obj)).put(obj))

    def remove(self, obj):
        return self._notify(type(obj), self.lister(type(obj)).remove(obj))

    async def reconcile(self, key, *, without=()):
        """Returns the requests, the reasons of Events and the result, as in ``delete pods/web, Killing, requeue 5``.
        Those that start with ``without`` are left out.
        """
        try:
            if (seconds := (await self.controller.reconcile(key)).requeue_after) is not None:
                self._actions.append(f"requeue {seconds:g}")
        except ApiError, NotYetError:
            self._actions.append("retry")
        actions, self._actions = self._actions, []
        return ", ".join(each for each in actions if not each.startswith(without))

    @property
    def namespaces(self):
        """Those of the requests for namespaced resources."""
        return {each.namespace for each in self.requests if each.resource.namespaced}

    @property
    def deleted_uids(self):
        """The UID that each deletion has required, or None."""
        options = [each.options.delete for each in self.requests if each.verb == "delete"]
        return [each and each.preconditions and each.preconditions.uid for each in options]

    def _notify(self, kind, changes):
        handlers = self._handlers[self.client.resource(kind).gvr]
        return [key for change in changes for handler in handlers for key in handler(*change)]

    # The controller's listers, recorder and transport

    def lister(self, kind):
        return self._caches[self.client.resource(kind).gvr]

    def event(self, obj, _type, reason, message):
        self.events.append((obj, message))
        self._actions.append(reason)

    async def call(self, request):
        self.requests.append(request)
        path = "/".join(filter(None, (request.resource.plural, request.name, request.subresource)))
        action = f"{request.verb} {path}"
        policy = request.options.delete and request.options.delete.propagation_policy
        self._actions.append(f"{action} {policy}" if policy else action)
        response = self.responses.pop(action, None) or self._respond(request)
        if isinstance(response, ApiError):
            raise from_status(response.to_status())
        return ObjectList(tuple(response), "1") if request.verb == "list" else response

    def _respond(self, request):
        cache, body = self._caches[request.resource.gvr], request.body
        match request.verb:
            case "get":
                return cache.get(request.namespace, request.name) or NOT_FOUND
            case "list":
                return cache.list(namespace=request.namespace or None)
            case "patch":
                self.written = json.loads(body.data)
            case "create" | "update":
                name = body.metadata.name or f"{body.metadata.generate_name}1"
                version = str(int(body.metadata.resource_version or 0) + 1)
                self.written = vary(body, metadata={"name": name, "resource_version": version})
                return self.written
        return Status()
