"""Maps each core/v1 type to its validation rules. ComponentStatus is read-only and has no entry."""

from collections.abc import Mapping
from typing import Final

from kube.api.types import core_v1
from kube.api.validation import (
    config,
    endpoints,
    event,
    limit_range,
    namespace,
    node,
    persistent_volume,
    persistent_volume_claim,
    pod,
    pod_resize,
    pod_status,
    replication_controller,
    resource_quota,
    service,
)
from kube.api.validation.rules import (
    KindValidators,
    chain_create_and_update_validators,
    make_update_validator_from_create,
    validate_metadata_only,
)
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta
from kube.apimachinery import names


def validate_service_account(account: core_v1.ServiceAccount, field: Field) -> None:
    validate_object_meta(account.metadata, True, names.name_is_dns_subdomain, field)


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        core_v1.Binding: KindValidators(pod.validate_binding),
        core_v1.ConfigMap: KindValidators(config.validate_config_map, config.validate_config_map_update),
        core_v1.Endpoints: KindValidators(
            endpoints.validate_endpoints, make_update_validator_from_create(endpoints.validate_endpoints)
        ),
        core_v1.Event: KindValidators(event.validate_event, event.validate_event_update),
        core_v1.LimitRange: KindValidators(
            limit_range.validate_limit_range,
            make_update_validator_from_create(limit_range.validate_limit_range),
        ),
        core_v1.Namespace: KindValidators(
            namespace.validate_namespace,
            chain_create_and_update_validators(namespace.validate_namespace, validate_metadata_only),
            {
                "status": namespace.validate_namespace_status_update,
                "finalize": namespace.validate_namespace_finalize_update,
            },
        ),
        core_v1.Node: KindValidators(
            node.validate_node,
            chain_create_and_update_validators(node.validate_node, node.validate_node_update),
            {"status": node.validate_node_update},
        ),
        core_v1.PersistentVolume: KindValidators(
            persistent_volume.validate_persistent_volume,
            chain_create_and_update_validators(
                persistent_volume.validate_persistent_volume,
                persistent_volume.validate_persistent_volume_update,
            ),
            {"status": persistent_volume.validate_persistent_volume_status_update},
        ),
        core_v1.PersistentVolumeClaim: KindValidators(
            persistent_volume_claim.validate_claim,
            persistent_volume_claim.validate_claim_update,
            {"status": persistent_volume_claim.validate_claim_status_update},
        ),
        core_v1.Pod: KindValidators(
            pod.validate_pod,
            pod.validate_pod_update,
            {
                "status": pod_status.validate_pod_status_update,
                "ephemeralcontainers": pod.validate_ephemeral_containers_update,
                "resize": pod_resize.validate_pod_resize,
            },
        ),
        core_v1.PodLogOptions: KindValidators(pod.validate_pod_log_options),
        core_v1.PodTemplate: KindValidators(pod.validate_pod_template, pod.validate_pod_template_update),
        core_v1.ReplicationController: KindValidators(
            replication_controller.validate_replication_controller,
            replication_controller.validate_replication_controller_update,
            {"status": replication_controller.validate_replication_controller_status_update},
        ),
        core_v1.ResourceQuota: KindValidators(
            resource_quota.validate_resource_quota,
            resource_quota.validate_resource_quota_update,
            {"status": resource_quota.validate_resource_quota_status_update},
        ),
        core_v1.Secret: KindValidators(config.validate_secret, config.validate_secret_update),
        core_v1.Service: KindValidators(
            service.validate_service,
            service.validate_service_update,
            {"status": service.validate_service_status_update},
        ),
        core_v1.ServiceAccount: KindValidators(
            validate_service_account, make_update_validator_from_create(validate_service_account)
        ),
    }
)
