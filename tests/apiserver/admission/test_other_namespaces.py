"""A plugin reads the objects of the request's namespace, although others have the same names."""

import pytest
from msgspec import convert

from kube.api.helpers.simulated_exits import HELM_HOOK, HOOK_OF_JOB
from kube.api.resources import build_builtin_resource_table
from kube.api.types.batch_v1 import CronJob, Job
from kube.api.types.core_v1 import (
    ConfigMap,
    Event,
    LimitRange,
    LocalObjectReference,
    Namespace,
    Node,
    Pod,
    ResourceQuota,
    ServiceAccount,
)
from kube.api.types.events_v1 import Event as NewEvent
from kube.api.types.resource_v1 import DeviceClass, DeviceClassSpec
from kube.api.types.scheduling_v1 import PriorityClass
from kube.api.types.scheduling_v1beta1 import PodGroup, Workload
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import CachedObjectReader
from kube.apiserver.admission.plugins.pod_resize import PodResizeValidator
from kube.apiserver.admission.plugins.priority import PriorityAdmissionPlugin
from kube.apiserver.admission.plugins.resource_quota import _counts_against_quota
from kube.apiserver.admission.plugins.simulated_exits import SimulatedExits, SimulatedExitsPlugin
from kube.base.chance import SeededRandom
from tests.apiserver.admission.test_namespace_plugins import devices
from tests.apiserver.conftest import ADMIN
from tests.variants import vary

pytestmark = pytest.mark.no_decoys

NAMESPACES = ("default", "shop", "third")
CONTAINER = {"name": "c", "image": "i"}


@pytest.fixture
def table():
    return build_builtin_resource_table({"scheduling.k8s.io/v1beta1": True})


@pytest.fixture
async def api(bare_api):
    for name in NAMESPACES:
        await bare_api.create(Namespace(metadata=ObjectMeta(name=name)))
        secrets = (LocalObjectReference(name=f"of-{name}"),)
        await create(bare_api, vary(build(ServiceAccount, "default"), image_pull_secrets=secrets), name)
    bare_api.created.clear()
    yield bare_api
    bare_api.created.clear()  # other tests cover exports


def build(kind, name="a", **fields):
    return vary(
        convert(fields, kind, strict=False, dec_hook=lambda kind, value: kind(value)),
        metadata={"name": name, "namespace": "shop"},
    )


def pod(name="a", **spec):
    return build(Pod, name, spec={"containers": [CONTAINER], **spec})


async def create(api, obj, namespace="shop"):
    return await api.create(vary(obj, metadata={"namespace": namespace}), namespace=namespace)


def build_context(api, obj, **more):
    resource = api.table.by_api_version(obj.api_version, obj.kind)
    return AdmissionContext(ADMIN, resource, 0.0, SeededRandom(1), namespace="shop", object=obj, **more)


async def test_a_reader_tells_names_and_namespaces_apart(api):
    keys = [(namespace, name) for namespace in NAMESPACES for name in "ab"]
    for namespace, name in keys:
        await create(api, build(ConfigMap, name), namespace)
    reader = CachedObjectReader(api.stores["", "configmaps"])

    def identify(obj):
        return obj.metadata.namespace, obj.metadata.name

    assert identify(await reader.get("shop", "a")) == ("shop", "a")  # this starts the cache
    for read in (reader.get, reader.get_live, reader.get_cached_or_live, reader.get_or_raise_not_found):
        assert [identify(await read(*key)) for key in keys] == keys
    assert await reader.get("", "a") is None
    for namespace in ("", *NAMESPACES, "", *NAMESPACES):
        assert [*map(identify, await reader.list(namespace))] == [
            key for key in keys if namespace in ("", key[0])
        ]


async def test_a_reader_remembers_an_object_and_reads_the_store_only_if_the_cache_lacks_it(api, monkeypatch):
    store = api.stores["", "serviceaccounts"]
    reader = CachedObjectReader(store)
    with monkeypatch.context() as patch:
        patch.setattr(reader, "get_live", None)
        account = await reader.get_cached_or_live("shop", "default")
    monkeypatch.setattr(store.storage, "get_cached_entry", lambda *_: None)
    assert reader.get_if_cached("shop", "default") is account
    assert (await reader.get_cached_or_live("third", "default")).metadata.namespace == "third"


async def test_a_reader_finds_the_objects_with_all_values_of_an_index(api):
    def index(obj):
        return obj.metadata.namespace, f"named {obj.metadata.name}"

    for namespace, name in (("shop", "a"), ("shop", "b"), ("third", "a")):
        await create(api, build(ConfigMap, name), namespace)
    found = await CachedObjectReader(api.stores["", "configmaps"]).list_by_index(index, "shop", "named a")
    assert [*map(index, found)] == [("shop", "named a")]


@pytest.mark.parametrize("is_cached", [True, False])
async def test_a_pod_gets_the_service_account_of_its_namespace(api, monkeypatch, is_cached):
    if is_cached:
        monkeypatch.setattr(CachedObjectReader, "get_live", None)
    else:
        monkeypatch.setattr(CachedObjectReader, "get_if_cached", lambda *_: None)
    assert (await create(api, pod())).spec.image_pull_secrets == (LocalObjectReference(name="of-shop"),)


async def test_a_pod_gets_the_limits_of_its_namespace(api):
    for cpus, namespace in enumerate(NAMESPACES, 1):
        limit = {"type": "Container", "max": {"cpu": str(cpus)}}
        await create(api, build(LimitRange, spec={"limits": [limit]}), namespace)
    spec = (await create(api, pod(initContainers=[CONTAINER | {"name": "init"}]))).spec
    assert [each.resources.limits for each in (*spec.init_containers, *spec.containers)] == [{"cpu": "2"}] * 2


@pytest.mark.parametrize(
    ("bound", "request_", "limit", "message"),
    [("min", "3", "1", "but limit is 1"), ("max", "3", "1", "but request is 3")],
)
async def test_a_bound_applies_to_both_the_request_and_the_limit_of_a_pod(
    api, bound, request_, limit, message
):
    """A pod's sums can have a request above the limit, because a container may have only a request."""
    await create(api, build(LimitRange, spec={"limits": [{"type": "Pod", bound: {"cpu": "2"}}]}))
    limited = CONTAINER | {"resources": {"requests": {"cpu": "0"}, "limits": {"cpu": limit}}}
    unlimited = CONTAINER | {"name": "d", "resources": {"requests": {"cpu": request_}}}
    with pytest.raises(ApiError, match=message):
        await create(api, pod(containers=[limited, unlimited]))


async def test_a_pod_meets_the_security_standard_of_its_namespace(api):
    await create(api, pod(hostNetwork=True))
    labels = {"pod-security.kubernetes.io/enforce": "baseline"}
    await api.update(vary(await api.get(Namespace, "shop"), metadata={"labels": labels}))
    assert api.warnings[0].startswith('existing pods in namespace "shop" violate')
    with pytest.raises(ApiError, match="violates PodSecurity"):
        await create(api, pod("b", hostNetwork=True))
    await create(api, pod("b", hostNetwork=True), "default")


async def create_quotas(api, *resources):
    hard, used = dict.fromkeys(resources, "9"), dict.fromkeys(resources, "0")
    quota = build(ResourceQuota, spec={"hard": hard}, status={"hard": hard, "used": used})
    for namespace in NAMESPACES:
        made = vary(await create(api, quota, namespace), status=quota.status)
        await api.update(made, namespace=namespace, subresource="status")


async def read_usage(api, resource):
    return [(await api.get(ResourceQuota, "a", namespace=each)).status.used[resource] for each in NAMESPACES]


async def test_a_pod_and_its_claim_are_charged_once_to_the_quota_of_their_namespace(api):
    gpu = "example.com/gpu"
    await api.create(
        DeviceClass(metadata=ObjectMeta(name="gpu"), spec=DeviceClassSpec(extended_resource_name=gpu))
    )
    await create_quotas(api, f"requests.{gpu}")
    user = await create(api, pod(containers=[CONTAINER | {"resources": {"limits": {gpu: "1"}}}]))
    await create(api, devices("copy", 1, user), "third")  # this pod is in another namespace
    await create(api, devices("made", 1, user))
    assert await read_usage(api, f"requests.{gpu}") == ["0", "1", "1"]
    await create(api, devices("more", 1, user))
    assert await read_usage(api, f"requests.{gpu}") == ["0", "2", "1"]


async def test_events_are_never_charged(api):
    await create_quotas(api, "count/events", "count/events.events.k8s.io")
    await create(api, build(Event, involvedObject={"namespace": "shop"}))
    assert await read_usage(api, "count/events") == ["0"] * 3
    about = {"regarding": {"namespace": "shop"}, "eventTime": "2030-01-01T00:00:00.000000Z", "type": "Normal"}
    words = dict.fromkeys(("reason", "action", "reportingController", "reportingInstance"), "a")
    await create(api, build(NewEvent, "b", **about, **words))
    assert await read_usage(api, "count/events.events.k8s.io") == ["0"] * 3
    assert _counts_against_quota(vary(build_context(api, Event()), resource={"group": "example.com"}))


async def test_a_pod_group_needs_the_workload_of_its_namespace(api):
    policy = {"schedulingPolicy": {"basic": {}}}
    for namespace in NAMESPACES:
        await create(
            api, build(Workload, spec={"podGroupTemplates": [{"name": namespace, **policy}]}), namespace
        )

    def group(template):
        return build(
            PodGroup,
            template,
            spec={"workloadRef": {"workloadName": "a", "templateName": template}, **policy},
        )

    made = await create(api, group("shop"))
    assert made.metadata.finalizers == ("scheduling.k8s.io/podgroup-protection",)
    with pytest.raises(ApiError, match='PodGroupTemplate "default" not found'):
        await create(api, group("default"))


async def test_a_pod_group_gets_the_default_priority_class(api):
    high = PriorityClass(
        metadata=ObjectMeta(name="high"), value=7, global_default=True, preemption_policy="Never"
    )
    await api.create(high)
    ctx = build_context(api, build(PodGroup), features=frozenset(["PodGroupPreemptionPolicy"]))
    spec = (await PriorityAdmissionPlugin(api.stores).admit(ctx)).spec
    assert (spec.priority_class_name, spec.priority, spec.preemption_policy) == ("high", 7, "Never")


@pytest.mark.parametrize(
    ("system", "reason"), [("windows", "UnsupportedPlatform"), ("linux", "NodeCapacity")]
)
async def test_a_refused_resize_names_its_cause(api, system, reason):
    await api.create(Node(metadata=ObjectMeta(name="n", labels={"kubernetes.io/os": system})))
    old = pod(nodeName="n", containers=[CONTAINER | {"resources": {"requests": {"cpu": "1"}}}])
    ctx = build_context(api, vary(old, metadata={"generation": 2}), old_object=old)
    with pytest.raises(ApiError) as caught:
        await PodResizeValidator(api.stores).validate(ctx)
    assert [each.reason for each in caught.value.causes] == [reason]


TEMPLATE = {
    "metadata": {"labels": {"app": "a"}},
    "spec": {"restartPolicy": "Never", "containers": [CONTAINER]},
}


async def test_only_the_job_of_its_namespace_makes_a_pod_a_hook(api):
    for namespace, hook in zip(NAMESPACES, ("pre-install", "post-install", "pre-install"), strict=True):
        job = build(Job, metadata={"annotations": {HELM_HOOK: hook}}, spec={"template": TEMPLATE})
        await create(api, job, namespace)
    owned = vary(
        pod(), metadata={"owner_references": (OwnerReference(api_version="batch/v1", kind="Job", name="a"),)}
    )
    plugin = SimulatedExitsPlugin(api.stores, SimulatedExits(lambda _: (), adds_nodes=False))
    assert (await plugin.admit(build_context(api, owned))).metadata.annotations == {
        HOOK_OF_JOB: "post-install"
    }


async def test_the_rules_for_a_cron_job_see_a_pod_like_its_own(api):
    seen = []
    cron_job = build(CronJob, spec={"jobTemplate": {"spec": {"template": TEMPLATE}}})
    plugin = SimulatedExitsPlugin(api.stores, SimulatedExits(seen.append, adds_nodes=False))
    plugin.validate(build_context(api, cron_job))
    owners = [{"kind": "CronJob", "name": "a"}, {"kind": "Job", "name": "a-"}]
    metadata = TEMPLATE["metadata"] | {"ownerReferences": owners}
    assert seen == [build(Pod, "a-", metadata=metadata, spec=TEMPLATE["spec"])]
