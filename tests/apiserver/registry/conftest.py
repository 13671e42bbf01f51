"""One resource's registry store, with a context for its calls."""

from typing import Any

import pytest
from msgspec.structs import replace

from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.meta.v1 import DeleteOptions, ObjectMeta
from kube.apiserver.admission.chain import AdmissionChain
from kube.apiserver.authorization.interface import ALLOW_ALL
from kube.apiserver.backend.changes import ObjectUpdatePlan
from kube.apiserver.backend.writes import WriteHandler
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.storage.interface import ListOptions, StoredObjectVersion
from kube.base.chance import SeededRandom


class _Transform(ObjectUpdatePlan, frozen=True):
    transform: Any

    async def compute_new_object(self, stored: StoredObjectVersion | None, ctx: RequestContext) -> Any:
        return await self.transform(None if stored is None else stored.object)


class _Validator:
    """``validate`` gets the new object and the old one."""

    name, operations, resources = "test", frozenset(("CREATE", "UPDATE", "DELETE")), None

    def __init__(self, validate: Any) -> None:
        self.validate = lambda ctx: validate(ctx.object, ctx.old_object)


def _writes(validate: Any = None) -> WriteHandler:
    return WriteHandler(ALLOW_ALL, AdmissionChain((), [_Validator(validate)] if validate else []))


class Calls:
    """Runs the steps of writes on a REST object. It is their target too, without defaults and managed fields."""

    def __init__(self, rest: Any) -> None:
        self.rest = rest
        self._listed = ListOptions()

    def __getattr__(self, name: str) -> Any:
        return getattr(self.rest, name)

    async def set_defaults_and_managed_fields(self, _ctx: RequestContext, _old: Any, new: Any) -> Any:
        return new

    async def build_list_options(self, _: RequestContext) -> ListOptions:
        return self._listed

    async def get(self, ctx: RequestContext, name: str) -> Any:
        return await self.rest.get(replace(ctx, name=name))

    async def create(self, ctx: RequestContext, obj: Any, validate: Any = None) -> Any:
        return await _writes(validate).create(self, ctx, obj)

    async def update(
        self, ctx: RequestContext, name: str, transform: Any, validate: Any = None, **more: Any
    ) -> Any:
        """``transform`` returns the new object for the old one."""
        change = _Transform(transform, target=self, **more)
        return await _writes(validate).update(self, replace(ctx, name=name), change)

    async def delete(
        self, ctx: RequestContext, name: str, options: DeleteOptions, validate: Any = None
    ) -> Any:
        """The answer, and whether the object is gone."""
        ctx = replace(ctx, name=name)
        return await _writes(validate)._delete_object(self.rest, ctx, options, admitted_as=ctx)

    async def delete_collection(
        self, ctx: RequestContext, options: DeleteOptions, listed: ListOptions
    ) -> Any:
        self._listed = listed
        return await _writes().delete_collection(
            self, replace(ctx, options=replace(ctx.options, delete=options))
        )


@pytest.fixture
def server(server):
    """The server of the other folders, but installed resources are called through ``Calls``."""
    install = server.install
    server.install = lambda *where, **how: Calls(install(*where, **how))
    return server


@pytest.fixture
def calls():
    return Calls


@pytest.fixture
def context(server, clock):
    chance = SeededRandom(5)

    def make(plural: str = "configmaps", group: str = "", **changes: Any) -> RequestContext:
        row = server.row(plural, group)
        ctx = RequestContext(
            user=UserInfo(username="u"), resource=row, namespace="default", now=clock.now(), chance=chance
        )
        return replace(ctx, **changes)

    return make


@pytest.fixture
def ctx(context):
    return context()


@pytest.fixture
def config_map():
    def make(name: str = "a", **meta: Any) -> ConfigMap:
        return ConfigMap(metadata=ObjectMeta(name=name, **meta))

    return make


@pytest.fixture
def configmaps(server):
    return server.install("configmaps")
