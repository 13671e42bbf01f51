"""A row for each public method of the client: how it is called, and the values to try for each of its options.

A value that is a function gets the ``World``, and may be ``async``. Options that the method does not have vary the
call's other arguments.
"""

import asyncio
from contextlib import aclosing, closing
from typing import NamedTuple

import pytest

import kube
from kube.api.resources import build_builtin_resource_table
from kube.api.types.autoscaling_v1 import Scale, ScaleSpec
from kube.api.types.core_v1 import Binding, ObjectReference
from kube.api.types.policy_v1 import Eviction
from kube.apimachinery.meta.v1 import ObjectMeta, Preconditions
from tests.sdk.contract.world import NAMESPACES, RUNNING, deployment
from tests.store.servers import free_port


class Row(NamedTuple):
    call: object
    options: dict[str, tuple]


ROWS = {}
NAMESPACE = {"namespace": ("other",)}
DRY_RUN = {"dry_run": (True,)}
MANAGER = {"field_manager": ("mine",)}
VALIDATION = {"field_validation": ("Strict", "Warn", "Ignore")}
SELECTORS = {"label_selector": ("app in (a, c)", {"app": "a"}), "field_selector": ("metadata.name=a",)}
DELETION = {"grace_period_seconds": (0, 7), "propagation_policy": ("Foreground", "Background")}
OWNER = {"owner": (lambda world: world.admin.get("deployment/b"),)}
VERSION = {"resource_version": (lambda world: world.version,)}


def row(**options):
    def register(call):
        ROWS[call.__name__.removesuffix("_")] = Row(call, options)
        return call

    return register


def _changed(*, unknown_field):
    """The Deployment a with other replicas and a status."""
    return deployment("a", 5, **{"replica": 1} if unknown_field else {}) | {"status": {"replicas": 4}}


# Reading


@row(
    **NAMESPACE,
    resource_version=(lambda world: world.version, "nonsense"),
    name=("missing",),
    missing_ok=(True,),
)
async def get(client, world, name="a", **options):
    return await client.get(f"deployment/{name}", **options)


async def _first_page(world):
    return (await world.admin.list("deployments", limit=1)).continue_


@row(
    **NAMESPACE,
    **SELECTORS,
    **VERSION,
    limit=(2,),
    continue_=(_first_page,),
    resource_version_match=("Exact",),
)
async def list_(client, world, **options):
    if "resource_version" in options and options.keys().isdisjoint(
        {"limit", "resource_version_match", "continue_"}
    ):
        # Any state from that version on is right, so it can't be compared.
        return "a" in [each.metadata.name for each in await client.list("deployments", **options)]
    page = await client.list("deployments", **options)
    scope = {name: value for name, value in options.items() if name in ("namespace", *SELECTORS)}
    return page, await client.list("deployments", continue_=page.continue_, **scope) if page.continue_ else ()


@row(**NAMESPACE, subresource=("status",))
async def get_subresource(client, world, subresource="scale", **options):
    return await client.get_subresource("deployment", "a", subresource, **options)


@row(**NAMESPACE)
async def get_scale(client, world, **options):
    return await client.get_scale("deployment", "a", **options)


@row()
async def version(client, world):
    found = await client.version()
    return found["gitVersion"].startswith(f"v{found['major']}.{found['minor']}.")


@row(**NAMESPACE, name=("missing",))
async def why(client, world, name=RUNNING, **options):
    """The rest has ages and versions."""
    return (await client.why(name, **options)).partition(", age")[0]


@row(**NAMESPACE, name=("b", "a,b=c"))
async def events(client, world, name="a", **options):
    return await client.events("deployment", name, **options)


@row(kind=("sites", "nonsense"))
async def discover(client, world, kind="deploy"):
    return await client.discover(kind)


@row()
async def now(client, world):
    found = client.now()
    return (await found if asyncio.iscoroutine(found) else found).tzname()


@row(kind=("nonsense",))
async def resource(client, world, kind="deploy"):
    found = client.resource(kind)
    return await found if asyncio.iscoroutine(found) else found


@row()
async def learn_custom_resources(client, world):
    await client.learn_custom_resources()
    return await resource(client, world, "sites")


# Writing


@row(**NAMESPACE, **DRY_RUN, **MANAGER, **VALIDATION, **OWNER, unknown_field=(True,), name=("a",))
async def create(client, world, name="new", unknown_field=False, **options):
    return await client.create(deployment(name, **{"replica": 1} if unknown_field else {}), **options)


@row(**NAMESPACE, **DRY_RUN, **MANAGER, **VALIDATION, subresource=("status",), unknown_field=(True,))
async def update(client, world, unknown_field=False, **options):
    return await client.update(_changed(unknown_field=unknown_field), **options)


@row(**NAMESPACE, **DRY_RUN, **MANAGER)
async def update_status(client, world, **options):
    return await client.update_status(_changed(unknown_field=False), **options)


@row(
    **NAMESPACE,
    **DRY_RUN,
    **MANAGER,
    **VALIDATION,
    type=("apply", "json", "merge", "strategic"),
    subresource=("status",),
    force=(True,),
    unknown_field=(True,),
)
async def patch(client, world, unknown_field=False, **options):
    body = _changed(unknown_field=unknown_field)
    if options.get("type") == "json":
        body = [{"op": "add", "path": f"/{name}", "value": body[name]} for name in ("spec", "status")]
    elif options.get("type") == "apply":
        options.setdefault("field_manager", "applier")
    return await client.patch("deployment", "a", body, **options)


@row(
    **NAMESPACE,
    **DRY_RUN,
    **MANAGER,
    **OWNER,
    force=(True,),
    subresource=("status",),
    name=("a",),
    unknown_field=(True,),
)
async def apply(client, world, name="new", unknown_field=False, **options):
    if "subresource" in options:
        return await client.apply(_changed(unknown_field=unknown_field), **options)
    second = deployment(name, 5, **{"replica": 1} if unknown_field else {})
    return await client.apply([deployment("first"), second], **options)


@row(**NAMESPACE, **DRY_RUN, source=("shop.yaml",), name=("a",), unknown_field=(True,))
async def create_from_manifest(client, world, name="new", unknown_field=False, **options):
    second = deployment(name, **{"replica": 1} if unknown_field else {})
    try:
        return await client.create_from_manifest(kube.to_yaml([deployment("first"), second]), **options)
    except kube.ApiError as error:
        return error.message


@row(**NAMESPACE, **DRY_RUN)
async def create_subresource(client, world, **options):
    eviction = Eviction(metadata=ObjectMeta(name="a"))
    return await client.create_subresource("pod", "a", "eviction", eviction, **options)


@row(**NAMESPACE, **DRY_RUN)
async def update_subresource(client, world, **options):
    scale = Scale(metadata=ObjectMeta(name="a"), spec=ScaleSpec(replicas=5))
    return await client.update_subresource("deployment", "a", "scale", scale, **options)


@row(**NAMESPACE, **DRY_RUN)
async def update_scale(client, world, **options):
    scale = Scale(metadata=ObjectMeta(name="a"), spec=ScaleSpec(replicas=5))
    return await client.update_scale("deployment", "a", scale, **options)


@row(reason=("Tested",), message=("text",), fields=({"message": "text"},), status=(False, None))
async def set_condition(client, world, status=True, **options):
    return await client.set_condition(await world.admin.get("pod/a"), "example.com/Gate", status, **options)


@row(type=("Warning", "Loud"))
async def record_event(client, world, **options):
    pod = await world.admin.get("pod/a")
    await client.record_event(pod, "Tested", "text", **options)
    found = [each for each in await world.admin.events(pod) if each.reason == "Tested"]
    for each in found:  # its name is generated, so it would differ between the ways
        await world.admin.delete(each)
    return [(each.type, each.message, each.involved_object.kind) for each in found]


@row(**DRY_RUN, name=("a",))
async def bind(client, world, name="unbound", **options):
    binding = Binding(metadata=ObjectMeta(name=name), target=ObjectReference(kind="Node", name="absent"))
    return await client.bind(binding, **options)


@row(**NAMESPACE, replicas=(0, -1))
async def scale(client, world, replicas=5, **options):
    return await client.scale("deployment", "a", replicas, **options)


async def _own_uid(world):
    return Preconditions(uid=(await world.admin.get("pod/a")).metadata.uid)


@row(
    **NAMESPACE,
    **DRY_RUN,
    **DELETION,
    preconditions=(_own_uid, Preconditions(uid="other")),
    kind=("deployment", "secret"),
    missing_ok=(True,),
)
async def delete(client, world, kind="pod", **options):
    return await client.delete(kind, "a", **options)


@row(
    **NAMESPACE, **DRY_RUN, grace_period_seconds=(0, 7), preconditions=(_own_uid, Preconditions(uid="other"))
)
async def evict(client, world, **options):
    return await client.evict("a", **options)


@row(**NAMESPACE, **DRY_RUN, **DELETION, **SELECTORS, kind=("pods",))
async def delete_collection(client, world, kind="deployments", **options):
    if kind == "pods":
        options.setdefault("label_selector", f"app!={RUNNING}")
    return await client.delete_collection(kind, **options)


# Watching and waiting


@row(
    **NAMESPACE,
    **SELECTORS,
    **VERSION,
    timeout_seconds=(1,),
    bookmarks=(True,),
    send_initial_events=(True, False),
    buffer=(0, 64),
)
async def watch(client, world, **options):
    """Without a timeout, the watch is read until the last of some changes, which all selectors match."""
    seen, is_timed = [], "timeout_seconds" in options
    async with client.watch("deployments", **options) as events:
        for name, namespace in () if is_timed else ((name, each) for name in "ba" for each in NAMESPACES):
            await world.admin.scale("deployment", name, 2, namespace=namespace)
        async for event in events:
            if event.type != "BOOKMARK":
                seen.append((event.type, repr(event.object), event.object.spec.replicas))
                if seen[-1][1:] == ("<Deployment other/a>", 2):
                    break
            elif event.object.metadata.annotations:  # other bookmarks come at any time
                seen.append((event.type, *event.object.metadata.annotations, 0))
    return sorted(seen)  # existing objects come in any order


@row(**NAMESPACE, timeout=(0, None, "1m"), condition=("create",), label_selector=("app in (a, c)",))
async def wait_for(client, world, **options):
    async def scale_when_seen(found):
        if found.spec.replicas == 1:
            scaling = world.admin.scale(found, 2)
            await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(scaling, loop))
        return found.spec.replicas == 2

    loop, target = (
        asyncio.get_running_loop(),
        "deployments" if "label_selector" in options else "deployment/a",
    )
    if options.get("timeout") == 0:
        return await client.wait_for(target, **options | {"condition": "Available"})
    return await client.wait_for(target, "" if "condition" in options else scale_when_seen, **options)


@row(**NAMESPACE, timeout=(0, None), replaced=(True,))
async def wait_for_deletion(client, world, replaced=False, **options):
    namespace = options.get("namespace")
    target = await world.admin.get("deployment/a", namespace=namespace)
    if options.get("timeout") != 0:
        await world.admin.delete(target)
    if replaced and options.get("timeout") != 0:
        await world.admin.create(deployment("a"), namespace=namespace)
    return await client.wait_for_deletion(target if replaced else "deployment/a", **options)


# Pods

CONTAINER = {"container": ("side", "missing")}


@row(
    **NAMESPACE,
    **CONTAINER,
    tail_lines=(1, 0),
    since_seconds=(3600, -1),
    previous=(True,),
    timestamps=(True,),
    follow=(True,),
)
async def logs(client, world, **options):
    return await client.logs(RUNNING, **options)


@row(**NAMESPACE, **CONTAINER, tail_lines=(1,))
async def follow_logs(client, world, **options):
    seen = []
    async with aclosing(client.follow_logs(RUNNING, **options)) as lines:
        async for line in lines:
            seen.append(line)
            if line == "third":
                break
    return seen


@row(**NAMESPACE, **CONTAINER, stdin=("text", b"bytes"), check=(False,), command=("fail",))
async def exec_(client, world, command="tee", **options):
    return await client.exec(RUNNING, command, **options)


@row(namespace=("other", "kube-public"), local_port=(lambda _: free_port(),), port=("http", "missing"))
async def port_forward(client, world, port=80, **options):
    async with client.port_forward(RUNNING, port, **options) as local:
        reader, writer = await asyncio.open_connection("127.0.0.1", local)
        with closing(writer):
            writer.write(b"hello\n")
            return (await reader.readline()).decode(), local == options.get("local_port")


# Opening and closing


@row(context=("missing",), resources=(lambda _: build_builtin_resource_table(),))
async def from_kubeconfig(client, world, **options):
    async with kube.Client.from_kubeconfig(world.kubeconfig, **options) as opened:
        return await opened.get("deployment/a"), opened.resources is options.get("resources")


@row(groups=(("team",),))
async def as_user(client, world, **options):
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    user = (await client.as_user("ada", **options).create(review)).status.user_info
    return user.username, "team" in user.groups


@row()
async def aclose(client, world):
    """Its way is opened anew afterwards."""
    async with client.watch("sites") as events:
        await client.aclose()
        seen = [event async for event in events]
    with pytest.raises(kube.ConnectionFailedError, match="the client is closed"):
        async with client.watch("sites"):
            pass
    return seen
