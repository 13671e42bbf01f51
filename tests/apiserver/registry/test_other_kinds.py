"""Details of the other kinds, through the whole server."""

import pytest
from msgspec.structs import replace

from kube.api.types import autoscaling_v1, autoscaling_v2, events_v1
from kube.api.types.certificates_v1 import (
    CertificateSigningRequest,
    CertificateSigningRequestCondition,
    CertificateSigningRequestSpec,
)
from kube.api.types.coordination_v1 import Lease
from kube.api.types.core_v1 import (
    ComponentStatus,
    ConfigMap,
    Container,
    Event,
    HostPathVolumeSource,
    LimitRange,
    Namespace,
    Node,
    NodeConfigSource,
    NodeConfigStatus,
    NodeSpec,
    NodeStatus,
    ObjectReference,
    PersistentVolume,
    PersistentVolumeClaim,
    PersistentVolumeClaimSpec,
    PersistentVolumeSpec,
    PersistentVolumeStatus,
    Pod,
    PodSpec,
    Secret,
    Service,
    ServiceAccount,
    ServicePort,
    ServiceSpec,
    TypedLocalObjectReference,
    TypedObjectReference,
    VolumeResourceRequirements,
)
from kube.api.types.discovery_v1 import Endpoint, EndpointSlice
from kube.api.types.node_v1 import RuntimeClass
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.api.types.resource_v1 import (
    AllocationResult,
    DeviceAllocationResult,
    DeviceClaim,
    DeviceClass,
    DeviceRequest,
    DeviceRequestAllocationResult,
    DeviceTaint,
    DeviceTaintRule,
    DeviceTaintRuleSpec,
    ExactDeviceRequest,
    ResourceClaim,
    ResourceClaimSpec,
    ResourceClaimStatus,
)
from kube.apimachinery.errors import ApiError, is_not_found
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity
from kube.apimachinery.time import ZERO_TIME, MicroTime, to_seconds
from tests.base.wire.test_certificate_request import build_request


def meta(name="a", **more):
    return ObjectMeta(name=name, namespace="default", **more)


async def test_a_node_is_created_with_its_status_which_is_updated_separately(api):
    status = NodeStatus(capacity={"cpu": Quantity("4")})
    made = await api.create(Node(metadata=ObjectMeta(name="n"), status=status))
    assert made.status.capacity == {"cpu": "4"}
    configured = replace(made, status=replace(status, config=NodeConfigStatus()))
    assert (await api.update(configured, subresource="status")).status.config is None
    bare = await api.update(replace(made, metadata=made.metadata, status=NodeStatus()))
    assert bare.status == made.status


@pytest.mark.parametrize("kind", [ConfigMap, Secret])
async def test_an_immutable_object_cannot_be_made_mutable(api, kind):
    made = await api.create(kind(metadata=meta(), immutable=True))
    with pytest.raises(ApiError, match="field is immutable when `immutable` is set") as refused:
        await api.update(replace(made, immutable=False))
    assert refused.value.code == 422


async def test_a_new_pvc_is_pending_and_has_both_data_source_fields(api):
    source = TypedLocalObjectReference(kind="PersistentVolumeClaim", name="old")
    spec = PersistentVolumeClaimSpec(
        access_modes=("ReadWriteOnce",),
        resources=VolumeResourceRequirements(requests={"storage": Quantity("1Gi")}),
        data_source=source,
    )
    made = await api.create(PersistentVolumeClaim(metadata=meta(), spec=spec))
    assert made.status.phase == "Pending"
    assert made.spec.data_source_ref.name == "old"


async def test_a_volume_records_its_last_phase_transition_time(api, clock):
    spec = PersistentVolumeSpec(
        capacity={"storage": Quantity("1Gi")},
        access_modes=("ReadWriteOnce",),
        host_path=HostPathVolumeSource(path="/data"),
    )
    made = await api.create(PersistentVolume(metadata=ObjectMeta(name="v"), spec=spec))
    first = made.status.last_phase_transition_time
    assert made.status.phase == "Pending"
    clock.advance(60)
    bound = replace(made, status=PersistentVolumeStatus(phase="Available"))
    held = await api.update(bound, subresource="status")
    assert held.status.last_phase_transition_time > first
    clock.advance(60)
    again = await api.update(
        replace(held, status=PersistentVolumeStatus(phase="Available")), subresource="status"
    )
    assert again.status.last_phase_transition_time == held.status.last_phase_transition_time


@pytest.mark.parametrize(
    "obj",
    [
        pytest.param(Lease(metadata=meta()), id="leases"),
        pytest.param(RuntimeClass(metadata=ObjectMeta(name="a"), handler="h"), id="runtimeclasses"),
    ],
)
async def test_some_kinds_are_created_by_put(api, obj):
    made = await api.update(obj)
    assert made.metadata.uid
    with pytest.raises(ApiError, match="must be specified for an update"):
        await api.update(obj)


async def test_a_put_does_not_create_a_config_map(api):
    with pytest.raises(ApiError) as refused:
        await api.update(ConfigMap(metadata=meta()))
    assert is_not_found(refused.value)


async def test_some_kinds_require_a_resource_version_on_update(api):
    await api.create(PodDisruptionBudget(metadata=meta()))
    with pytest.raises(ApiError, match="must be specified for an update"):
        await api.update(PodDisruptionBudget(metadata=meta()))


# events


def event(name="e", **fields):
    about = ObjectReference(kind="Pod", name="p", namespace="default")
    return Event(metadata=meta(name), involved_object=about, reason="R", message="m", type="Normal", **fields)


async def test_a_core_event_is_also_served_by_the_events_group(api):
    await api.create(event(reporting_component="c", count=3))
    seen = await api.get(events_v1.Event, "e")
    assert (seen.regarding.name, seen.note, seen.reporting_controller) == ("p", "m", "c")
    assert seen.deprecated_count == 3
    (listed,) = await api.call("list", events_v1.Event, field_selector="regarding.name=p")
    assert listed == seen


async def test_the_events_api_validates_more_strictly(api):
    about = ObjectReference(kind="Pod", name="p", namespace="default")
    new = events_v1.Event(metadata=meta(), regarding=about, reason="R", note="n", type="Normal")
    with pytest.raises(ApiError) as refused:
        await api.create(new)
    assert refused.value.code == 422
    full = replace(
        new,
        event_time=MicroTime("2026-01-01T00:00:00.000000Z"),
        reporting_controller="example.com/c",
        reporting_instance="i",
        action="Act",
    )
    await api.create(full)
    assert (await api.get(Event, "a")).message == "n"


# autoscalers


async def test_a_v1_autoscaler_is_also_served_as_v2(api):
    reference = autoscaling_v1.CrossVersionObjectReference(kind="Deployment", name="d", api_version="apps/v1")
    spec = autoscaling_v1.HorizontalPodAutoscalerSpec(
        scale_target_ref=reference, max_replicas=3, target_cpu_utilization_percentage=50
    )
    made = await api.create(autoscaling_v1.HorizontalPodAutoscaler(metadata=meta(), spec=spec))
    assert made.spec.target_cpu_utilization_percentage == 50
    seen = await api.get(autoscaling_v2.HorizontalPodAutoscaler, "a")
    (metric,) = seen.spec.metrics
    assert (metric.type, metric.resource.name, metric.resource.target.average_utilization) == (
        "Resource",
        "cpu",
        50,
    )


# certificates


def pem(kind):
    return f"-----BEGIN {kind}-----\neA==\n-----END {kind}-----\n".encode()


async def test_a_certificate_request_must_be_well_formed(api):
    spec = CertificateSigningRequestSpec(
        request=pem("CERTIFICATE REQUEST"), signer_name="example.com/s", usages=("client auth",)
    )
    with pytest.raises(ApiError, match=r"spec\.request: Invalid value"):
        await api.create(CertificateSigningRequest(metadata=ObjectMeta(name="a"), spec=spec))


async def test_the_server_sets_the_requester_of_a_csr(api):
    spec = CertificateSigningRequestSpec(
        request=build_request(),
        signer_name="example.com/s",
        usages=("client auth",),
        username="somebody else",
    )
    made = await api.create(CertificateSigningRequest(metadata=ObjectMeta(name="r"), spec=spec))
    assert (made.spec.username, made.spec.groups) == ("admin", ("system:masters",))
    approved = CertificateSigningRequestCondition(type="Approved", status="True", reason="R")
    decided = replace(made, status=replace(made.status, conditions=(approved,), certificate=b"x"))
    held = await api.update(decided, subresource="approval")
    assert [each.type for each in held.status.conditions] == ["Approved"]
    assert held.status.conditions[0].last_update_time is not None
    assert held.status.certificate == b""
    undecided = replace(held, status=replace(held.status, conditions=(), certificate=pem("CERTIFICATE")))
    with pytest.raises(ApiError, match='updates may not remove a condition of type "Approved"'):
        await api.update(undecided, subresource="status")
    issued = replace(held, status=replace(held.status, certificate=pem("CERTIFICATE")))
    held = await api.update(issued, subresource="status")
    assert (held.status.certificate, len(held.status.conditions)) == (pem("CERTIFICATE"), 1)
    same = await api.update(replace(held, spec=replace(held.spec, signer_name="example.com/other")))
    assert same.spec == held.spec


async def test_the_time_added_of_a_taint_follows_its_effect(api, clock):
    taint = DeviceTaint(key="broken", effect="None")
    made = await api.create(
        DeviceTaintRule(metadata=ObjectMeta(name="r"), spec=DeviceTaintRuleSpec(taint=taint))
    )
    clock.advance(60)
    spec = replace(made.spec, taint=replace(made.spec.taint, effect="NoExecute"))
    harder = await api.update(replace(made, spec=spec))
    assert to_seconds(harder.spec.taint.time_added) - to_seconds(made.spec.taint.time_added) == 60
    clock.advance(60)
    spec = replace(harder.spec, taint=replace(harder.spec.taint, value="x"))
    assert (
        await api.update(replace(harder, spec=spec))
    ).spec.taint.time_added == harder.spec.taint.time_added


# component statuses


async def test_component_statuses_report_the_health_of_each_component(api):
    etcd, scheduler = await api.call("list", ComponentStatus)
    assert (etcd.metadata.name, etcd.conditions[0].status, etcd.conditions[0].message) == (
        "etcd-0",
        "True",
        "ok",
    )
    assert (scheduler.conditions[0].status, scheduler.conditions[0].error) == ("False", "it is gone")
    assert await api.get(ComponentStatus, "scheduler") == scheduler
    assert await api.call("list", ComponentStatus, field_selector="metadata.name=scheduler") == [scheduler]
    assert await api.call("list", ComponentStatus, label_selector="a=b") == []
    with pytest.raises(ApiError) as refused:
        await api.get(ComponentStatus, "kubelet")
    assert is_not_found(refused.value)


@pytest.mark.parametrize(
    ("source", "reference", "kept"),
    [
        (TypedLocalObjectReference(kind="PersistentVolumeClaim", name="old"), None, True),
        (
            TypedLocalObjectReference(api_group="snapshot.storage.k8s.io", kind="VolumeSnapshot", name="s"),
            None,
            True,
        ),
        (TypedLocalObjectReference(api_group="x.io", kind="Image", name="i"), None, False),
        (None, TypedObjectReference(api_group="x.io", kind="Image", name="i"), True),
        (None, TypedObjectReference(api_group="x.io", kind="Image", name="i", namespace="other"), False),
    ],
)
async def test_a_claim_drops_an_unsupported_data_source(api, source, reference, kept):
    spec = PersistentVolumeClaimSpec(
        access_modes=("ReadWriteOnce",),
        resources=VolumeResourceRequirements(requests={"storage": Quantity("1Gi")}),
        data_source=source,
        data_source_ref=reference,
    )
    made = await api.create(PersistentVolumeClaim(metadata=meta(), spec=spec))
    assert (made.spec.data_source is not None, made.spec.data_source_ref is not None) == (kept, kept)


async def test_only_the_names_of_an_accounts_secrets_count(api):
    secret = ObjectReference(name="s", namespace="other", uid="u")
    made = await api.create(ServiceAccount(metadata=meta(), secrets=(secret,)))
    assert made.secrets == (ObjectReference(name="s"),)
    assert (await api.update(replace(made, secrets=(secret,)))).secrets == made.secrets


async def test_fields_that_no_version_accepts_any_more_are_dropped(api):
    endpoint = Endpoint(addresses=("10.0.0.1",), deprecated_topology={"a": "b"})
    made = await api.create(EndpointSlice(metadata=meta(), address_type="IPv4", endpoints=(endpoint,)))
    assert not made.endpoints[0].deprecated_topology
    assert not (await api.update(replace(made, endpoints=(endpoint,)))).endpoints[0].deprecated_topology
    node = Node(metadata=ObjectMeta(name="n"), spec=NodeSpec(config_source=NodeConfigSource()))
    made = await api.create(node)
    assert made.spec.config_source is None
    assert (await api.update(replace(made, spec=node.spec))).spec.config_source is None


async def test_a_limit_range_without_a_name_gets_one(api):
    assert (await api.create(LimitRange(metadata=ObjectMeta(namespace="default")))).metadata.name


async def test_administrative_access_to_devices_needs_a_label_of_the_namespace(api):
    def claim(name, **access):
        exactly = ExactDeviceRequest(device_class_name="gpu", **access)
        devices = DeviceClaim(requests=(DeviceRequest(name="r", exactly=exactly),))
        return ResourceClaim(metadata=meta(name), spec=ResourceClaimSpec(devices=devices))

    why = "admin access to devices requires the `resource.kubernetes.io/admin-access: true` label on"
    with pytest.raises(ApiError, match=why) as refused:
        await api.create(claim("a", admin_access=True))
    assert [cause.field for cause in refused.value.causes] == ["spec.devices.requests[0].adminAccess"]

    made = await api.create(claim("b"))
    device = DeviceRequestAllocationResult(
        request="r", driver="d.example.com", pool="p", device="x", admin_access=True
    )
    allocation = AllocationResult(devices=DeviceAllocationResult(results=(device,)))
    allocated = replace(made, status=ResourceClaimStatus(allocation=allocation))
    with pytest.raises(ApiError, match=why) as refused:
        await api.update(allocated, subresource="status")
    field = "status.allocation.devices.results[0].adminAccess"
    assert [cause.field for cause in refused.value.causes] == [field]

    namespace = await api.get(Namespace, "default")
    labels = {**namespace.metadata.labels, "resource.kubernetes.io/admin-access": "true"}
    await api.update(replace(namespace, metadata=replace(namespace.metadata, labels=labels)))
    await api.create(claim("a", admin_access=True))
    assert (await api.update(allocated, subresource="status")).status.allocation is not None


@pytest.mark.parametrize(
    ("obj", "times"),
    [
        (ConfigMap(metadata=meta()), 4),
        (Namespace(metadata=ObjectMeta(name="a")), 4),
        (Service(metadata=meta(), spec=ServiceSpec(ports=(ServicePort(port=80),))), 3),
        (EndpointSlice(metadata=meta(), address_type="IPv4"), 3),
        (LimitRange(metadata=meta()), 3),
        (Event(metadata=meta(), involved_object=ObjectReference(namespace="default")), 2),
        (PodDisruptionBudget(metadata=meta()), 2),
    ],
    ids=lambda value: getattr(value, "kind", None),
)
async def test_the_causes_repeat_an_error_of_the_metadata_as_often_as_upstream(api, obj, times):
    made = await api.create(obj)
    with pytest.raises(ApiError) as refused:
        await api.update(replace(made, metadata=replace(made.metadata, labels={"a": "_"})))
    assert [cause.field for cause in refused.value.causes] == ["metadata.labels"] * times


@pytest.mark.parametrize(
    ("change", "times"),
    [({"deletion_timestamp": ZERO_TIME}, 1), ({"finalizers": ("a b/c",)}, 2)],
    ids=["deletion", "finalizer"],
)
async def test_some_kinds_leave_the_comparison_of_the_metadata_to_the_registry(api, change, times):
    made = await api.create(EndpointSlice(metadata=meta(), address_type="IPv4"))
    with pytest.raises(ApiError) as refused:
        await api.update(replace(made, metadata=replace(made.metadata, **change)))
    assert len(refused.value.causes) == times


@pytest.mark.parametrize("kind", [Event, Lease, PodDisruptionBudget])
async def test_a_finalizer_needs_no_domain(api, kind):
    about = {"involved_object": ObjectReference(namespace="default")} if kind is Event else {}
    made = await api.create(kind(metadata=meta(finalizers=("mine",)), **about))
    with pytest.raises(ApiError, match=r"metadata\.finalizers: Invalid value") as refused:
        await api.update(replace(made, metadata=replace(made.metadata, finalizers=("x y",))))
    assert len(refused.value.causes) == 1


async def test_an_update_of_a_kind_that_checks_no_finalizers_refuses_a_malformed_one(api):
    made = await api.create(Pod(metadata=meta(), spec=PodSpec(containers=(Container(name="a", image="i"),))))
    with pytest.raises(ApiError, match=r'metadata\.finalizers: Invalid value: "a b/c": prefix part'):
        await api.update(replace(made, metadata=replace(made.metadata, finalizers=("a b/c",))))


async def test_only_the_generated_name_of_a_device_class_is_checked(api):
    made = await api.create(DeviceClass(metadata=ObjectMeta(generate_name="a" * 300)))
    assert made.metadata.name.startswith("a" * 50)
    with pytest.raises(ApiError) as refused:
        await api.create(DeviceClass(metadata=ObjectMeta(generate_name="-a")))
    assert [cause.field for cause in refused.value.causes] == ["metadata.name"]


async def test_an_event_with_a_zero_time_is_one_of_the_newer_api(api):
    about = ObjectReference(namespace="default")
    with pytest.raises(ApiError, match="reportingComponent: Required value"):
        await api.create(Event(metadata=meta(), involved_object=about, event_time=ZERO_TIME))
