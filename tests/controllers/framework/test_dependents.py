"""Which owners are reconciled for an orphan."""

from kube.api.types.apps_v1 import ReplicaSet, ReplicaSetSpec
from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta
from kube.client.cache.by_selector import SELECTOR_INDEX
from kube.client.cache.store import Indexer
from kube.controllers.framework.dependents import OwnerKeyMapper
from kube.controllers.framework.ownership import parse_owner_selector


def test_only_the_selectors_that_match_an_orphan_are_parsed():
    owners, parsed = Indexer(), []
    owners.add_index(*next(iter(SELECTOR_INDEX.items())))
    for name in "abc":
        spec = ReplicaSetSpec(selector=LabelSelector(match_labels={"app": name}))
        owners.put(ReplicaSet(metadata=ObjectMeta(name=name, namespace="shop"), spec=spec))

    def parse(owner):
        parsed.append(owner.metadata.name)
        return parse_owner_selector(owner)

    orphan = Pod(metadata=ObjectMeta(name="one", namespace="shop", labels={"app": "b"}))
    assert OwnerKeyMapper("ReplicaSet", "apps", owners, parse)(None, orphan) == ("shop/b",)
    assert parsed == ["b"]
