"""The store records the Kubernetes version of its data."""

from kube.apiserver.coordination.stored_version import KEY, store_kubernetes_version


async def test_the_version_is_written_at_first_and_then_only_for_a_permitted_upgrade(store):
    for version, may_upgrade, expected in (
        ("1.34", False, (b"1.34", 1)),
        ("1.35", False, (b"1.34", 1)),
        ("1.34", True, (b"1.34", 1)),
        ("1.35", True, (b"1.35", 2)),
    ):
        await store_kubernetes_version(store, version, may_upgrade=may_upgrade)
        assert [(each.value, each.version) for each in (await store.range(KEY)).kvs] == [expected]
