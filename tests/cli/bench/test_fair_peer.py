"""`kube bench versus` says when its etcd is unfair to Kubernetes."""

import pytest

from benchmarks.apiserver.servers import describe_old_etcd


@pytest.mark.parametrize("version", ["3.4.23", "3.4.30", "3.5.1", "3.5.12"])
def test_an_etcd_without_reliable_progress_notifications_gets_a_warning(version):
    assert f"On etcd {version}," in describe_old_etcd(version)


@pytest.mark.parametrize("version", ["3.4.31", "3.5.13", "3.6.0", "3.7.0-alpha.0"])
def test_a_current_etcd_gets_none(version):
    assert describe_old_etcd(version) is None
