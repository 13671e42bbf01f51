"""An etcd that is known to lose data is refused."""

import pytest

from kube import Cluster, open_store
from kube.etcd.client.versions import ALLOWING_VARIABLE, require_safe_version
from kube.store.errors import StoreError
from tests.store.servers import DEBIAN, DISTRO, etcd


@pytest.mark.parametrize(
    ("version", "safe_alone", "safe_with_three"),
    [
        ("3.3.27", False, True),
        ("3.4.20", False, True),
        ("3.4.21", True, True),
        ("3.5.0", False, False),
        ("3.5.2", False, False),
        ("3.5.3", False, True),
        ("3.5.4", False, True),
        ("3.5.5", True, True),
        ("3.6.0-rc.1", True, True),
        ("", True, True),
    ],
)
def test_a_version_is_refused_only_where_it_loses_data(version, safe_alone, safe_with_three):
    for members, is_safe in ((1, safe_alone), (3, safe_with_three)):
        if is_safe:
            require_safe_version(version, members)
        else:
            with pytest.raises(StoreError, match="upgrade it"):
                require_safe_version(version, members)


@pytest.fixture
def url(request, tmp_path, monkeypatch):
    monkeypatch.delenv("KUBE_TEST_NEWEST_ETCD", raising=False)
    monkeypatch.delenv(ALLOWING_VARIABLE)
    server = etcd(request.param, tmp_path)
    server.start()
    yield f"etcd://{server.endpoint}"
    server.kill()


@pytest.mark.long
@pytest.mark.parametrize("url", [DISTRO], indirect=True)
async def test_a_cluster_does_not_start_on_etcd_3_5_1(url):
    with pytest.raises(StoreError, match=rf"etcd 3\.5\.1 can lose writes.*{ALLOWING_VARIABLE}=1"):
        await Cluster(store=url).start()


@pytest.mark.long
@pytest.mark.parametrize("url", [DEBIAN], indirect=True)
async def test_a_repaired_release_of_etcd_3_4_is_accepted(url):
    async with open_store(url) as store:
        await store.put(b"key", b"value")
