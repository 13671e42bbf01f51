"""Every place where a cluster calls a user's function. A row makes the cluster call that of a ``Trial``."""

import asyncio
from collections.abc import Callable, Collection
from functools import partial
from types import SimpleNamespace
from typing import NamedTuple

import kube
from kube import actors
from kube.api.types.core_v1 import ConfigMap, Pod
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.scheduler import Code, Status, VectorPlugin
from tests.host.trial import ERRORS, HANGS, RESULTS, build_pod


class Row(NamedTuple):
    trigger: Callable
    is_async: bool = False
    refused: Collection[str] = ()
    """The wrong results that must be reported. The others are valid, or the result is not used."""
    settings: Callable = lambda _: {}
    """Returns the cluster's arguments, given a dict of the trials that have begun."""


async def watch_store(trial):
    await trial.cluster.store.watch(trial.name.encode(), sink=trial.function)
    await trial.cluster.store.put(trial.name.encode(), b"")


async def create_pod(trial, **spec):
    await trial.client.create(build_pod(trial.name, **spec))


def programs(trials):
    return {"programs": {"task": lambda pod: trials[pod.name].coroutine()}}


def plugin_row(method, refused=RESULTS, **spec):
    is_async = method in ("pre_bind", "bind")
    usual = {"score": 0, "sort_key": 0, "bind": Status(Code.SKIP)}.get(method)

    def settings(trials):
        def call(_, *arguments):
            pods = [getattr(each, "pod", each) for each in arguments]
            trial = trials.get(next(each for each in pods if isinstance(each, Pod)).metadata.name)
            if is_async:
                return trial.coroutine() if trial else asyncio.sleep(0, usual)
            return trial.function() if trial else usual

        def reserve(_, state, pod, node):
            return Status(Code.UNSCHEDULABLE, ("no",)) if pod.metadata.name in trials else None

        methods = {"name": "Own", "unreserve": lambda *_: None, method: call}
        methods |= {"unreserve": {"reserve": reserve}}.get(method, {})
        plugins = {"multiPoint": {"enabled": [{"name": "Own"}]}}
        if point := {"sort_key": "queueSort", "bind": "bind", "post_filter": "postFilter"}.get(method):
            plugins[point] = {"enabled": [{"name": "Own"}], "disabled": [{"name": "PrioritySort"}]}
        if method.endswith("_all"):
            methods["sign_pod"] = lambda *_: None
        return {
            "nodes": 2,
            "scheduler_plugins": {
                "Own": type("Own", (VectorPlugin,) if "sign_pod" in methods else (), methods)
            },
            "scheduler_config": {"profiles": [{"plugins": plugins}]},
        }

    return Row(partial(create_pod, **spec), is_async, refused, settings)


async def create_plugin(trial):
    kube.Cluster(scheduler_plugins={"Own": trial.function})


async def register_events(trial):
    plugin = SimpleNamespace(name="Own", filter=lambda *_: None, events_to_register=trial.function)
    kube.Cluster(scheduler_plugins={"Own": lambda *_: plugin})


async def start_actor(trial, **methods):
    cls = type("Own", (actors.Actor,), {"receive": lambda *_: None, "stop_timeout": 0.1, **methods})
    return await trial.cluster.system.start(cls, name=trial.name)


def hook_row(hook, *, is_async):
    async def trigger(trial):
        methods = {hook: trial.coroutine if is_async else trial.function}
        if hook == "on_failure":
            methods["receive"] = lambda *_: 1 / 0
        ref = await start_actor(trial, mailbox=actors.MailboxSpec(1, actors.Overflow.CLOSE), **methods)
        ref.tell("queued")
        ref.tell("dropped")
        if hook == "on_stop":
            await trial.cluster.system.stop_actor(ref)

    return Row(trigger, is_async)


def in_actor(use):
    """Returns a trigger that calls ``use(trial, context)`` in an actor's handler."""

    async def trigger(trial):
        await trial.create_config_map()
        (await start_actor(trial, receive=lambda self, _: use(trial, self.context))).tell(None)

    return trigger


def actor_informer(trial, context):
    factory = actors.InformerFactory(context, trial.client.transport, trial.client.resources)
    return factory.informer(ConfigMap, label_selector=trial.selector)


async def coalesce(trial):
    mailbox = actors.MailboxSpec(overflow=actors.Overflow.COALESCE, key=trial.function)
    ref = await start_actor(trial, mailbox=mailbox)
    ref.tell(None)


def with_informer(use=lambda *_: None, options=lambda _: {}):
    async def trigger(trial):
        informer = kube.Informer(trial.client, ConfigMap, label_selector=trial.selector, **options(trial))
        use(trial, informer)
        informer.start()
        trial.parts.push_async_callback(informer.aclose)
        await informer.wait_synced()
        await trial.client.delete(
            await trial.client.patch(await trial.create_config_map(), {"data": {"a": ""}})
        )

    return trigger


def with_controller_class(watch=lambda _: actors.Watch(ConfigMap, actors.own_key), *, reconciles=False):
    async def trigger(trial):
        async def reconcile(key):
            return await trial.coroutine() if reconciles else actors.Result()

        own = SimpleNamespace(name="own", workers=1, watches=lambda: [watch(trial)], reconcile=reconcile)
        await start_manager(trial, lambda _: own)

    return trigger


async def gather(trial):
    def initialize(environment):
        async def reconcile(_):
            for result in await environment.gather([trial.coroutine, trial.coroutine]):
                if isinstance(result, Exception):
                    raise result
            return actors.Result()

        watches = [actors.Watch(ConfigMap, actors.own_key)]
        return SimpleNamespace(name="own", workers=1, watches=lambda: watches, reconcile=reconcile)

    await start_manager(trial, initialize)


async def start_manager(trial, initializer):
    manager = partial(actors.ControllerManager, trial.client.transport, {"own": initializer})
    await trial.cluster.system.start(manager, name=trial.name)


def with_controller(options):
    async def trigger(trial):
        reconciled = asyncio.Event()

        async def reconcile(obj, client):
            reconciled.set()

        arguments = {"reconcile": reconcile, "label_selector": trial.selector, **options(trial)}
        obj = await trial.create_config_map()
        await trial.parts.enter_async_context(kube.Controller(ConfigMap, **arguments).running(trial.client))
        if arguments["reconcile"] is reconcile:
            await reconciled.wait()
            await trial.client.patch(obj, {"data": {"a": ""}})
        if "finalizers" in arguments:
            await trial.client.delete(obj)

    return trigger


def admission_row(name):
    async def trigger(trial):
        webhook = kube.Webhook(ConfigMap, label_selector=trial.selector, **{name: trial.coroutine})
        await trial.parts.enter_async_context(
            kube.Operator(webhooks=[webhook], name=trial.name).running(trial.client)
        )
        await trial.create_config_map()

    return Row(trigger, True, RESULTS)


async def convert(trial):
    class Old(kube.CustomResource, group=f"{trial.name}.example.com"):
        pass

    class New(Old, kind="Old", version="v2"):
        pass

    async def upgrade(_: Old) -> New:
        return await trial.coroutine()

    async def downgrade(_: New) -> Old:
        return await trial.coroutine()

    await trial.client.apply([Old, New])
    operator = kube.Operator(webhooks=[kube.Webhook(Old, convert=[upgrade, downgrade])], name=trial.name)
    await trial.parts.enter_async_context(operator.running(trial.client))
    await trial.client.create(New(metadata=ObjectMeta(name="a")))


def reloading_row(name, options):
    def settings(trials):
        def changes():
            waiting = [each for each in trials.values() if not each.was_called]
            return waiting[0].function() if waiting else None

        return {name: options(changes=changes), "listen": ("127.0.0.1", 0)}

    return Row(lambda _: asyncio.sleep(0), refused=RESULTS, settings=settings)


def external_metrics(trials):
    ways = (*RESULTS, *ERRORS, *HANGS)
    return {"external_metrics": {way: lambda way=way: trials[way].coroutine() for way in ways}}


async def create_autoscaler(trial):
    labels = {"trial": trial.name}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": "web"}]}}
    target = {"apiVersion": "apps/v1", "kind": "Deployment"}
    named = {"name": trial.name}
    await trial.client.create(
        {**target, "metadata": named, "spec": {"selector": {"matchLabels": labels}, "template": template}}
    )
    metric = {"type": "External", "external": {"metric": named, "target": {"type": "Value", "value": "1"}}}
    spec = {"scaleTargetRef": target | named, "maxReplicas": 2, "metrics": [metric]}
    await trial.client.create(
        {"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": named, "spec": spec}
    )


ROWS = {
    "Store.watch(sink)": Row(watch_store),
    "ImageRule(run)": Row(create_pod, True, ("true", "too-large"), programs),
    "ClusterConfig(scheduler_plugins)": Row(create_plugin, refused=RESULTS),
    "ClusterConfig(external_metrics)": Row(create_autoscaler, True, RESULTS, external_metrics),
    "plugin.events_to_register": Row(register_events, refused=RESULTS),
    **{
        f"plugin.{each}": plugin_row(each)
        for each in ("pre_enqueue", "pre_filter", "filter", "filter_all", "pre_score", "score_all")
    },
    **{f"plugin.{each}": plugin_row(each) for each in ("reserve", "permit", "pre_bind", "bind")},
    "plugin.post_filter": plugin_row("post_filter", nodeSelector={"no": "node"}),
    "plugin.score": plugin_row("score", RESULTS.keys() - {"true"}),
    "plugin.sort_key": plugin_row("sort_key", ("wrong-type",)),
    "plugin.unreserve": plugin_row("unreserve", ()),
    "plugin.post_bind": plugin_row("post_bind", ()),
    **{
        f"{prefix}Actor.{hook}": hook_row(hook, is_async=bool(prefix))
        for hook in ("receive", "receive_batch", "on_start", "on_stop", "on_failure", "on_overflow")
        for prefix in ("", "async ")
    },
    "Context.spawn(factory)": Row(in_actor(lambda t, c: c.spawn(t.function, name="a")), refused=RESULTS),
    "Context.start(factory)": Row(in_actor(lambda t, c: c.start(t.function, name="a")), refused=RESULTS),
    "Context.answer_later(work)": Row(in_actor(lambda t, c: c.answer_later(t.coroutine(), name="a")), True),
    "TaskOwner.start(coro)": Row(
        in_actor(lambda t, c: c.tasks.start(t.coroutine(), name="a") and None), True
    ),
    "MailboxSpec(key)": Row(coalesce),
    "ActorInformer.add_handler(handler)": Row(
        in_actor(lambda t, c: actor_informer(t, c).add_handler("a", t.function)), refused=RESULTS
    ),
    "ActorInformer.add_index(function)": Row(
        in_actor(lambda t, c: actor_informer(t, c).add_index("a", t.function)), refused=RESULTS
    ),
    "Informer(indexes)": Row(
        with_informer(options=lambda t: {"indexes": {"a": t.function}}), refused=RESULTS
    ),
    "Informer.add_index(function)": Row(
        with_informer(lambda t, i: i.add_index("a", t.function)), refused=RESULTS
    ),
    "Informer.add_handler(add)": Row(with_informer(lambda t, i: i.add_handler(add=t.coroutine)), True),
    "Informer.add_handler(update)": Row(with_informer(lambda t, i: i.add_handler(update=t.function))),
    "Informer.add_handler(delete)": Row(with_informer(lambda t, i: i.add_handler(delete=t.coroutine)), True),
    "ControllerManager(initializers)": Row(lambda t: start_manager(t, t.function), refused=RESULTS),
    "ManagedController.reconcile": Row(with_controller_class(reconciles=True), True, RESULTS),
    "Controller(reconcile)": Row(with_controller(lambda t: {"reconcile": t.coroutine}), True, RESULTS),
    "Controller(finalizers)": Row(
        with_controller(lambda t: {"finalizers": {"example.com/a": t.coroutine}}), True, RESULTS
    ),
    "Controller(watches)": Row(with_controller(lambda t: {"watches": {ConfigMap: t.function}})),
    "Controller(references)": Row(
        with_controller(lambda t: {"references": {Pod: t.function}}), refused=RESULTS
    ),
    "Controller(filter)": Row(
        with_controller(lambda t: {"filter": t.function}), refused=RESULTS.keys() - {"true"}
    ),
    "Webhook(default)": admission_row("default"),
    "Webhook(validate)": admission_row("validate"),
    "Webhook(convert)": Row(convert, True, RESULTS),
    "Gather.__call__(calls)": Row(gather, True),
    "Watch(keys)": Row(with_controller_class(lambda t: actors.Watch(ConfigMap, t.function)), refused=RESULTS),
    "Watch(indexes)": Row(
        with_controller_class(lambda t: actors.Watch(ConfigMap, indexes={"a": t.function})), refused=RESULTS
    ),
    "AuthenticationOptions(changes)": reloading_row("authentication", kube.AuthenticationOptions),
    "AuthorizationOptions(changes)": reloading_row("authorization", kube.AuthorizationOptions),
    "Client.wait_for(predicate)": Row(lambda t: t.client.wait_for("namespace", "default", t.function)),
}

SAME_AS = {
    "StoreClient.watch(sink)": "Store.watch(sink)",
    "Cluster.set_program(program)": "ImageRule(run)",
    "ClusterConfig(programs)": "ImageRule(run)",
    "KubeServer.set_program(program)": "ImageRule(run)",
    "Client.wait_for(name)": "Client.wait_for(predicate)",
    "BlockingClient.wait_for(name)": "Client.wait_for(predicate)",
    "BlockingClient.wait_for(predicate)": "Client.wait_for(predicate)",
}
"""Other spellings of a row's callback."""

OUTSIDE_OF_A_CLUSTER = {
    "ActorSystem(stopwatch)": "a cluster's system has its own",
    "Client(resources)": "it is called by the user's own call",
    "Client(streams)": "it is called by the user's own call",
    "Prepare.__call__(steps)": "it is called by the user's own call",
    "ask_why(read_log)": "it is called by the user's own call",
    "run(main)": "it is the program",
    "simulate(progress)": "its exception ends the simulation, which has no other user",
    "shake(operator)": "its failures are the findings",
    "shake(test)": "its failures are the findings",
}
