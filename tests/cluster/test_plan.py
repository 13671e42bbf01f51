"""The plan of a cluster follows from its settings alone."""

import pytest

from kube.cluster.config import ClusterConfig
from kube.cluster.plan import ClusterExtensions, plan_cluster


def plan(extensions=ClusterExtensions(), **settings):  # noqa: B008  # it is immutable
    return plan_cluster(ClusterConfig(**settings), extensions)


def test_the_default_plan_has_all_components_on_the_built_in_store():
    found = plan()
    assert (found.store, found.has_scheduler, found.skips_renewals) == ("built-in", True, True)
    assert {"deployment", "job"} <= set(found.controllers)
    assert not found.has_host_ports
    assert not found.checks_programs


def test_the_plan_has_only_the_components_that_were_asked_for():
    found = plan(controllers=("job",), scheduler=False, store="etcd://127.0.0.1:1")
    assert (found.store, found.has_scheduler, set(found.controllers)) == ("etcd", False, {"job"})


@pytest.mark.parametrize(
    "settings",
    [
        {"data_dir": "unused"},
        {"store": "etcd://127.0.0.1:1"},
        {"etcd_listen": ("127.0.0.1", 0)},
        {"extensions": ClusterExtensions(wrap_transport=lambda _component, _user, transport: transport)},
    ],
    ids=lambda settings: next(iter(settings)),
)
def test_no_renewal_is_skipped_if_something_sees_every_write(settings):
    assert not plan(**settings).skips_renewals
