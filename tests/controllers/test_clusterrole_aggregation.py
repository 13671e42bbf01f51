"""Aggregated roles have the rules of the roles that their selectors match, and follow their changes."""

from functools import partial

from msgspec.structs import replace
from running import held, start

from kube.api.types.rbac_v1 import AggregationRule, ClusterRole, PolicyRule
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta
from kube.controllers.clusterrole_aggregation import ClusterRoleAggregationController, aggregate_rules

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


async def test_a_role_follows_what_it_gathers(cluster):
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
