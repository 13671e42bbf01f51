"""Every public function that takes a callback awaits a coroutine function, or refuses it."""

import asyncio
import inspect
from functools import partial
from importlib import import_module
from typing import TypeAliasType, get_args, get_origin

import pytest

import kube
from kube import actors
from kube.api.types.core_v1 import Pod
from kube.base.callbacks import require_non_async_function
from kube.scheduler import SUCCESS
from kube.testing import Prepare
from scripts.public_api import OPAQUE, PUBLIC, SHOWN, list_members


async def callback(*_):
    raise AssertionError("it was to be refused")


class AsyncFilter:
    name = "AsyncFilter"

    async def filter(self, state, pod, node):
        return SUCCESS


async def start(**settings):
    async with kube.Cluster(nodes=0, **settings):
        pass


async def with_informer(cluster, use):
    class Owner(actors.Actor):
        async def on_start(self):
            contexts.append(self.context)

    contexts = []
    async with actors.ActorSystem() as system:
        await system.start(Owner, name="owner")
        use(
            actors.InformerFactory(contexts[0], cluster.client.transport, cluster.client.resources).informer(
                Pod
            )
        )


REFUSED = {
    "ActorSystem(stopwatch)": lambda _: actors.ActorSystem(stopwatch=callback),
    "AuthenticationOptions(changes)": lambda _: kube.AuthenticationOptions(changes=callback),
    "AuthorizationOptions(changes)": lambda _: kube.AuthorizationOptions(changes=callback),
    "Client(resources)": lambda cluster: kube.Client(cluster.client.transport, resources=callback),
    "Client(streams)": lambda cluster: kube.Client(cluster.client.transport, streams=callback),
    "ClusterConfig(scheduler_plugins)": lambda _: start(scheduler_plugins={"Plugin": callback}),
    "Context.spawn(factory)": lambda cluster: cluster.system.spawn(callback, name="a"),
    "Context.start(factory)": lambda cluster: cluster.system.start(callback, name="a"),
    "Controller(watches)": lambda _: kube.Controller("pods", callback, watches={"nodes": callback}),
    "Controller(references)": lambda _: kube.Controller("pods", callback, references={"nodes": callback}),
    "Controller(filter)": lambda _: kube.Controller("pods", callback, filter=callback),
    "ActorInformer.add_handler(handler)": lambda cluster: with_informer(
        cluster, lambda informer: informer.add_handler("a", callback)
    ),
    "ActorInformer.add_index(function)": lambda cluster: with_informer(
        cluster, lambda informer: informer.add_index("a", callback)
    ),
    "ControllerManager(initializers)": lambda cluster: actors.ControllerManager(None, {"a": callback}),
    "Informer(indexes)": lambda cluster: kube.Informer(cluster.client, Pod, indexes={"a": callback}),
    "Informer.add_index(function)": lambda cluster: kube.Informer(cluster.client, Pod).add_index(
        "a", callback
    ),
    "MailboxSpec(key)": lambda _: actors.MailboxSpec(overflow=actors.Overflow.COALESCE, key=callback),
    "Prepare.__call__(steps)": lambda _: Prepare(None)("a", callback),
    "Store.watch(sink)": lambda cluster: cluster.store.watch(b"a", sink=callback),
    "StoreClient.watch(sink)": lambda cluster: cluster.store.watch(b"a", sink=callback),
    "Watch(indexes)": lambda _: actors.Watch(Pod, indexes={"a": callback}),
    "Watch(keys)": lambda _: actors.Watch(Pod, callback),
    "simulate(progress)": lambda _: kube.simulate("scenario.yaml", progress=callback),
}
AWAITED = {
    "Webhook(convert)",
    *("Informer.add_handler(add)", "Informer.add_handler(update)", "Informer.add_handler(delete)"),
    *(f"{each}.wait_for({name})" for each in ("Client", "BlockingClient") for name in ("name", "predicate")),
}
"""These take both kinds of function, which the tests below and the client's contract check."""
MADE_BY_THE_PROJECT = ("Environment(", "Faults(", "PodProgram(", "RequestLog(", "Rule(")


def list_parameters():
    """The name and annotation of each parameter of a public function, constructor or method."""
    for module in map(import_module, PUBLIC):
        for name in module.__all__:
            value = getattr(module, name)
            is_built_by_users = name not in OPAQUE and name not in SHOWN
            functions = {name: value} if callable(value) and is_built_by_users else {}
            if isinstance(value, type):
                members = list_members(f"{module.__name__}.{name}").keys() - {"__init__"}
                functions |= {
                    f"{name}.{method}": function
                    for method, function in inspect.getmembers(value, inspect.isfunction)
                    if method in members
                }
            for owner, function in functions.items():
                if hasattr(function, "__struct_fields__"):
                    fields = {}
                    for each in reversed(function.__mro__):
                        fields |= inspect.get_annotations(each)
                    yield from ((f"{owner}({field})", fields[field]) for field in function.__struct_fields__)
                elif inspect.isfunction(
                    function := function.__init__ if isinstance(function, type) else function
                ):
                    parameters = inspect.signature(function).parameters.values()
                    yield from ((f"{owner}({each.name})", each.annotation) for each in parameters)


def spell_out(annotation):
    """Adds the values of the type aliases in an annotation to its text."""
    origin = get_origin(annotation) or annotation
    parts = [*get_args(annotation), *([origin.__value__] if isinstance(origin, TypeAliasType) else ())]
    return " ".join([str(annotation), *map(spell_out, parts)])


@pytest.mark.long
def test_each_parameter_for_a_callback_is_known_here():
    """One whose type is a function that returns an Awaitable needs no entry."""
    found = {
        name
        for name, annotation in list_parameters()
        if "Callable" in spell_out(annotation)
        and "Awaitable" not in spell_out(annotation)
        and not name.startswith(MADE_BY_THE_PROJECT)
    }
    assert found == REFUSED.keys() | AWAITED


@pytest.mark.parametrize("name", REFUSED)
async def test_a_coroutine_function_is_refused(name):
    async def call():
        if inspect.isawaitable(result := REFUSED[name](cluster)):
            await result

    async with kube.Cluster(nodes=0, controllers=(), scheduler=False) as cluster:
        with pytest.raises(TypeError, match="without async"):
            await call()


async def test_a_scheduler_plugin_with_an_async_method_is_refused():
    with pytest.raises(Exception, match=r"the method filter of plugin .* without async"):
        await start(scheduler_plugins={"AsyncFilter": AsyncFilter})


def test_wrapped_coroutine_functions_are_recognized():
    class Handler:
        async def __call__(self):
            pass

    async def generator():
        yield

    for each in (partial(callback, 1), Handler(), generator):
        with pytest.raises(TypeError):
            require_non_async_function("it", each)
    for each in (None, Handler, len, lambda: None):
        require_non_async_function("it", each)


async def test_an_informer_awaits_its_handlers_in_the_order_of_the_changes():
    seen, done = [], asyncio.Event()

    async def note(what, *objects):
        await asyncio.sleep(0)
        seen.append((what, objects[-1].metadata.name))
        if what == "delete":
            done.set()

    def settings(name):
        return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}

    async with kube.Cluster(nodes=0, controllers=()) as cluster:
        await cluster.client.apply([settings("a"), settings("b")])
        async with kube.Informer(cluster.client, "configmaps", namespace="default") as informer:
            await informer.wait_synced()
            informer.add_handler(
                partial(note, "add"), partial(note, "update"), lambda obj: note("delete", obj)
            )
            await cluster.client.patch("configmap/a", {"data": {"a": "b"}})
            await cluster.client.delete("configmap/b")
            await done.wait()
    assert seen == [("add", "a"), ("add", "b"), ("update", "a"), ("delete", "b")]
