"""The order of admission plugins, and which of them a request reaches."""

import itertools
import re
from contextlib import suppress

import pytest
from msgspec.structs import replace

from kube.api.resources import build_builtin_resource_table
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.errors import ApiError, forbidden
from kube.apiserver.admission.chain import AdmissionChain
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins import chain as plugins_chain
from kube.apiserver.authorization.interface import ALLOW_ALL
from kube.apiserver.storage.interface import ResourceEmptinessTracker
from kube.base.chance import SeededRandom
from kube.base.metrics import MAX_BUFFERED_OBSERVATIONS, Metrics

ROW = build_builtin_resource_table().get("", "v1", "configmaps")


class Plugin:
    """Adds its name to the object, and logs what it gets."""

    def __init__(self, name, log, operations=("CREATE",), resources=None, refuses=False):
        self.name = name
        self.operations = frozenset(operations)
        self.resources = resources
        self.log = log
        self.refuses = refuses

    async def admit(self, ctx):
        self.log.append(("admit", self.name, dict(ctx.object.data)))
        return replace(ctx.object, data={**ctx.object.data, self.name: ""})

    async def validate(self, ctx):
        self.log.append(("validate", self.name, dict(ctx.object.data)))
        if self.refuses:
            raise forbidden("configmaps", "a", self.name)


@pytest.fixture
def log():
    return []


@pytest.fixture
def ctx():
    return AdmissionContext(
        resource=ROW, object=ConfigMap(), user=UserInfo(), now=0.0, chance=SeededRandom(1)
    )


async def test_each_mutator_sees_the_result_of_the_previous_one(log, ctx):
    chain = AdmissionChain([Plugin("a", log), Plugin("b", log)])
    assert (await chain.admit(ctx)).data == {"a": "", "b": ""}
    assert log == [("admit", "a", {}), ("admit", "b", {"a": ""})]


async def test_the_first_denial_ends_the_chain(log, ctx):
    chain = AdmissionChain((), [Plugin("a", log), Plugin("b", log, refuses=True), Plugin("c", log)])
    with pytest.raises(ApiError, match='configmaps "a" is forbidden: b'):
        await chain.validate(ctx)
    assert [name for _, name, _ in log] == ["a", "b"]


@pytest.mark.parametrize(
    ("operations", "resources", "asked"),
    [
        (("CREATE",), None, True),
        (("UPDATE",), None, False),
        (("CREATE",), frozenset({("", "configmaps")}), True),
        (("CREATE",), frozenset({("", "pods")}), False),
        (("CREATE",), frozenset({("apps", "configmaps")}), False),
    ],
    ids=["operation", "other operation", "resource", "other resource", "other group"],
)
async def test_only_plugins_that_handle_the_request_are_called(log, ctx, operations, resources, asked):
    plugin = Plugin("a", log, operations, resources)
    chain = AdmissionChain([plugin], [plugin])
    await chain.admit(ctx)
    await chain.validate(ctx)
    assert bool(log) is asked


async def test_a_plugin_names_the_subresources_that_it_handles(log, ctx):
    plugin = Plugin("a", log)
    plugin.subresources = frozenset(("", "scale"))
    chain = AdmissionChain([plugin])
    for subresource in ("", "status", "scale"):
        await chain.admit(replace(ctx, subresource=subresource))
    assert len(log) == 2


async def test_the_time_of_each_plug_in_is_measured(log, ctx):
    metrics, times = Metrics(), itertools.count()
    plugins = [Plugin("a", log), Plugin("b", log, refuses=True)]
    chain = AdmissionChain(plugins, plugins, metrics=metrics, stopwatch=lambda: float(next(times)))
    await chain.admit(ctx)
    with pytest.raises(ApiError):
        await chain.validate(ctx)
    pattern = r"apiserver_admission_(\w+)_admission_duration_seconds_sum\{(.*)\} (\d)"
    found = {
        (kind, labels): int(sum_) for kind, labels, sum_ in re.findall(pattern, metrics.render().decode())
    }
    assert {key: sum_ for key, sum_ in found.items() if sum_} == {
        ("controller", 'name="a",operation="CREATE",rejected="false",type="admit"'): 1,
        ("controller", 'name="b",operation="CREATE",rejected="false",type="admit"'): 1,
        ("step", 'operation="CREATE",rejected="false",type="admit"'): 2,
        ("controller", 'name="a",operation="CREATE",rejected="false",type="validate"'): 1,
        ("controller", 'name="b",operation="CREATE",rejected="true",type="validate"'): 1,
        ("step", 'operation="CREATE",rejected="true",type="validate"'): 2,
    }


@pytest.mark.parametrize("refuses", [False, True])
async def test_few_durations_are_buffered_before_they_are_recorded(log, ctx, refuses):
    metrics = Metrics()
    chain = AdmissionChain((), [Plugin("a", log), Plugin("b", log, refuses=refuses)], metrics=metrics)
    for _ in range(MAX_BUFFERED_OBSERVATIONS + 1):
        with suppress(ApiError):
            await chain.validate(ctx)
    family = metrics.histogram(
        "apiserver_admission_controller_admission_duration_seconds",
        "",
        ("name", "type", "operation", "rejected"),
    )
    passed = family.get_or_create_series("a", "validate", "CREATE", "false")
    assert sum(passed.counts) >= MAX_BUFFERED_OBSERVATIONS
    metrics.settle()
    assert passed.count == MAX_BUFFERED_OBSERVATIONS + 1


async def test_a_second_round_counts_twice_for_each_plug_in_and_once_for_the_step(log, ctx):
    def want_again(ctx):
        ctx.reinvocation.is_wanted = True
        return ctx.object

    metrics, times, webhook = Metrics(), itertools.count(), Plugin("b", log)
    webhook.admit = want_again
    await AdmissionChain(
        [Plugin("a", log), webhook], metrics=metrics, stopwatch=lambda: float(next(times))
    ).admit(ctx)
    pattern = r'_duration_seconds_(sum|count)\{(?:name="(\w)")?.*\} (\d)'
    assert sorted(re.findall(pattern, metrics.render().decode())) == [
        *(("count", "", "1"), ("count", "a", "2"), ("count", "b", "2")),
        *(("sum", "", "4"), ("sum", "a", "2"), ("sum", "b", "2")),
    ]


async def test_a_plug_in_is_only_counted_while_no_object_configures_it(log, ctx):
    metrics, plugin = Metrics(), Plugin("a", log)
    plugin.configured_by = ResourceEmptinessTracker()
    chain = AdmissionChain([plugin], metrics=metrics)
    for is_empty in (False, True, True, False):
        plugin.configured_by.set(is_empty=is_empty)
        await chain.admit(ctx)
    assert len(log) == 2
    counts = re.findall(
        r"^apiserver_admission_\w+_seconds_count.* (\d+)\.0$", metrics.render().decode(), re.MULTILINE
    )
    assert counts == ["4", "4"]


async def test_a_plugin_that_need_not_wait_returns_without_a_coroutine(ctx):
    class Quick(Plugin):
        def admit(self, ctx):
            return replace(ctx.object, data={"quick": ""})

    assert (await AdmissionChain([Quick("a", [])]).admit(ctx)).data == {"quick": ""}


def test_only_the_plugins_of_a_resource_can_affect_its_admission():
    plugin = Plugin("a", [], resources={("apps", "deployments")})
    plugin.configured_by = tracker = ResourceEmptinessTracker()
    chain = AdmissionChain([plugin])
    assert chain.list_configuration_trackers("apps", "deployments") == [tracker]
    assert chain.list_configuration_trackers("example.com", "deployments") == []
    assert chain.list_configuration_trackers("apps", "replicasets") == []


async def test_the_default_chain_measures_its_plugins_with_the_given_clock(api, monkeypatch):
    metrics, times = Metrics(), itertools.count()
    monkeypatch.setattr(plugins_chain, "get_time_function_for_metrics", lambda _: lambda: 100.0 * next(times))
    chain = plugins_chain.default_chain(
        api.stores, ALLOW_ALL, clock=api.clock, chance=SeededRandom(1), metrics=metrics
    )
    await chain.admit(
        AdmissionContext(UserInfo(), ROW, 0.0, SeededRandom(1), namespace="default", object=ConfigMap())
    )
    assert re.search(r'_seconds_sum\{name="NamespaceLifecycle".* 100\.0', metrics.render().decode())
