"""Storage of one resource over the real store."""

from collections.abc import AsyncIterator
from functools import partial

import pytest

from kube.api.resources import ObjectHandler
from kube.api.types.core_v1 import ConfigMap, Pod
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.storage.cacher import Cacher
from kube.apiserver.storage.codec import Codec
from kube.apiserver.storage.etcd3 import Etcd3Storage
from kube.apiserver.storage.lease_manager import LeaseManager
from kube.base.concurrency.tasks import TaskOwner
from kube.store.local import LocalStore
from tests.clock import FakeClock

PREFIX = b"/registry/configmaps/"


@pytest.fixture
def key():
    def make(name: str, namespace: str = "default") -> bytes:
        return PREFIX + f"{namespace}/{name}".encode()

    return make


@pytest.fixture
def config_map():
    def make(name: str, namespace: str = "default", labels: dict | None = None, **data: str) -> ConfigMap:
        meta = ObjectMeta(name=name, namespace=namespace, labels=labels or {}, uid=f"uid-{name}")
        return ConfigMap(metadata=meta, data=data)

    return make


@pytest.fixture
def etcd3(store: LocalStore, clock: FakeClock) -> Etcd3Storage:
    return Etcd3Storage(store, PREFIX, Codec(ObjectHandler(ConfigMap)), LeaseManager(store, clock))


@pytest.fixture
def make_cacher(store: LocalStore, clock: FakeClock):
    def make(
        tasks: TaskOwner, fields: dict, kind: type = ConfigMap, prefix: bytes = PREFIX, **more
    ) -> Cacher:
        storage = partial(Etcd3Storage, store, prefix, Codec(ObjectHandler(kind)), LeaseManager(store, clock))
        return Cacher(prefix, storage, ObjectHandler(kind), fields, clock=clock, tasks=tasks, **more)

    return make


@pytest.fixture
async def cacher(make_cacher, tasks: TaskOwner) -> AsyncIterator[Cacher]:
    cacher = make_cacher(tasks, {}, wait_seconds=2.0)
    yield cacher
    cacher.close()


@pytest.fixture
async def pods(make_cacher, tasks: TaskOwner) -> AsyncIterator[Cacher]:
    cacher = make_cacher(tasks, {"spec.nodeName": lambda obj: obj.spec.node_name}, Pod, b"/registry/pods/")
    yield cacher
    cacher.close()


@pytest.fixture
def fill(etcd3, key, config_map):
    """Create objects by ``namespace/name``; returns their entries."""

    async def create(*names: str):
        made = []
        for name in names:
            namespace, _, rest = name.rpartition("/")
            obj = config_map(rest, namespace or "default", labels={"name": rest})
            made.append(await etcd3.create(key(rest, namespace or "default"), obj))
        return made

    return create
