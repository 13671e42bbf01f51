"""Aggregated roles have the rules of the roles that their selectors match, and follow their changes."""

from functools import partial

from msgspec.structs import replace
from running import held, start
from stepping import Stepper

from kube.api.types.rbac_v1 import AggregationRule, ClusterRole, PolicyRule
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta
from kube.controllers.clusterrole_aggregation import ClusterRoleAggregationController, aggregate_rules
from tests.variants import vary

VIEW = {"to-view": "true"}


def role(name, *resources, labels=None, **selectors):
    rules = tuple(PolicyRule(verbs=("get",), api_groups=("",), resources=(each,)) for each in resources)
    wanted = tuple(LabelSelector(match_labels=labels) for labels in selectors.values())
    aggregation = AggregationRule(cluster_role_selectors=wanted) if wanted else None
    return ClusterRole(
        metadata=ObjectMeta(name=name, labels=labels or {}), rules=rules, aggregation_rule=aggregation
    )


def resources(found):
    return [rule.resources[0] for rule in found]


def test_rules_come_by_selector_and_name_and_only_once():
    view = role("view", a={"x": "2"}, b=VIEW)
    others = [role("c", "pods", labels=VIEW), role("b", "nodes", "pods", labels=VIEW), role("z", "jobs", labels={"x": "2"}), role("n", "secrets")]  # fmt: skip
    assert resources(aggregate_rules(view, [view, *others])) == ["jobs", "nodes", "pods"]


async def test_an_aggregated_role_follows_its_sources(cluster):
    await start(cluster, clusterrole_aggregation=ClusterRoleAggregationController)
    await cluster.client.create(role("viewer", "stale", a=VIEW))
    find = held(cluster, ClusterRole, "viewer", None)

    async def has(*wanted):
        return resources((await find()).rules) == list(wanted)

    await cluster.until(has)
    made = await cluster.client.create(role("widgets", "widgets", labels=VIEW))
    await cluster.until(partial(has, "widgets"))
    await cluster.client.update(replace(made, rules=role("", "gadgets").rules))
    await cluster.until(partial(has, "gadgets"))
    await cluster.client.delete(ClusterRole, "widgets")
    await cluster.until(has)


def test_a_role_that_selects_itself_does_not_keep_its_old_rules():
    view = role("view", "secrets", labels=VIEW, a=VIEW)
    assert aggregate_rules(view, [view]) == ()


async def test_a_role_is_written_only_if_its_sources_change():
    source = role("source", "pods", labels=VIEW)
    stepper = Stepper("clusterrole-aggregation", role("view", "pods", a=VIEW))
    assert stepper.put(source) == ["view"]
    assert stepper.put(vary(source, metadata={"annotations": {"a": "b"}})) == []
    assert [await stepper.reconcile(name) for name in ("view", "source")] == ["", ""]
    assert stepper.put(role("source", "pods")) == ["view"]
    assert await stepper.reconcile("view") == "update clusterroles/view"
