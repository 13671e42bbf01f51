"""A scrape has the controllers' metrics by upstream's names and labels."""

from contextlib import suppress

import msgspec

from kube import Cluster
from kube.api.types.autoscaling_v2 import HorizontalPodAutoscaler
from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import Endpoints, Pod, Service
from kube.api.types.discovery_v1 import EndpointSlice
from tests.store.waiting import until

POD = {"containers": [{"name": "main", "image": "app"}], "restartPolicy": "Never"}
LABELS = {"app": "web"}
ADDRESSES = [{"ip": "203.0.113.7"}, {"ip": "203.0.113.8"}]
OBJECTS = {
    Job: {"spec": {"template": {"spec": POD}}},
    Service: {"spec": {"selector": LABELS, "ports": [{"port": 80}], "trafficDistribution": "PreferSameZone"}},
    Pod: {"metadata": {"labels": LABELS}, "spec": {**POD, "restartPolicy": "Always"}},
    Endpoints: {"metadata": {"name": "old"}, "subsets": [{"addresses": ADDRESSES}]},
    HorizontalPodAutoscaler: {
        "spec": {
            "maxReplicas": 2,
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "gone"},
        }
    },
}

EXPECTED = """
endpoint_slice_controller_changes{operation="create"} 1.0
endpoint_slice_controller_desired_endpoint_slices 1.0
endpoint_slice_controller_endpoints_added_per_sync_sum 1.0
endpoint_slice_controller_endpoints_desired 1.0
endpoint_slice_controller_num_endpoint_slices 1.0
endpoint_slice_controller_services_count_by_traffic_distribution{traffic_distribution="PreferSameZone"} 1.0
endpoint_slice_mirroring_controller_changes{operation="create"} 1.0
endpoint_slice_mirroring_controller_endpoints_added_per_sync_sum 2.0
endpoint_slice_mirroring_controller_endpoints_desired 2.0
horizontal_pod_autoscaler_controller_num_horizontal_pod_autoscalers 1.0
horizontal_pod_autoscaler_controller_reconciliations_total{action="none",error="internal"} 1.0
job_controller_job_pods_creation_total{reason="new",status="succeeded"} 1.0
job_controller_job_syncs_total{action="pods_created",completion_mode="NonIndexed",result="success"} 1.0
job_controller_jobs_finished_total{completion_mode="NonIndexed",reason="CompletionsReached",result="succeeded"} 1.0
job_controller_terminated_pods_tracking_finalizer_total{event="add"} 1.0
node_collector_evictions_total{zone=""} 0.0
node_collector_zone_health{zone=""} 100.0
node_collector_zone_size{zone=""} 2.0
node_ipam_controller_cidrset_cidrs_allocations_total{clusterCIDR="10.128.0.0/9"} 2.0
node_ipam_controller_cirdset_max_cidrs{clusterCIDR="10.128.0.0/9"} 32768.0
replicaset_controller_sorting_deletion_age_ratio_count 0.0
root_ca_cert_publisher_sync_total{code="200"} 4.0
running_managed_controllers{manager="kube-controller-manager",name="job"} 1.0
taint_eviction_controller_pod_deletions_total 0.0
workqueue_depth{name="endpoint_slice"} 0.0
"""


async def test_controllers_export_upstreams_metrics() -> None:
    async with Cluster(nodes=2, assume_success=True) as cluster:
        client = cluster.client
        for kind, content in OBJECTS.items():
            metadata = {"name": "web", "namespace": "default", **content.get("metadata", {})}
            await client.create(msgspec.convert({**content, "metadata": metadata}, kind))
        await client.create(
            msgspec.convert({"metadata": {"name": "old"}, "spec": {"ports": [{"port": 80}]}}, Service)
        )
        await client.wait_for(Job, "web", lambda job: job.status.completion_time is not None)
        await client.wait_for(HorizontalPodAutoscaler, "web", lambda found: found.status.conditions)
        async with client.watch(EndpointSlice) as events:
            ready = set()
            async for event in events:
                if event.object.endpoints:
                    ready.add(event.object.metadata.labels["kubernetes.io/service-name"])
                if ready >= {"web", "old"}:
                    break

        def absent() -> list[str]:
            lines = cluster.system.metrics.render().decode().splitlines()
            return [line for line in EXPECTED.split("\n") if line and line not in lines]

        with suppress(TimeoutError):  # a controller counts a write after watchers have seen it
            await until(lambda: not absent(), pause=0.01)
        assert absent() == []
