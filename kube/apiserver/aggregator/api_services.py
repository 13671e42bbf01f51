"""Builds the APIService objects for the API groups that this server serves locally."""

from collections.abc import Collection, Iterator
from typing import Final

from kube.api.resources import ResourceTable
from kube.api.resources.builtin import PRIORITIES
from kube.api.resources.table import CUSTOM_GROUP_PRIORITY, CUSTOM_VERSION_PRIORITY
from kube.api.types.apiregistration_v1 import APIService, APIServiceSpec
from kube.apimachinery.meta.v1 import ObjectMeta

AUTOMANAGED: Final = "kube-aggregator.kubernetes.io/automanaged"
"""Labels the APIServices that this server manages: `onstart` for built-in groups, `true` for CRD groups."""
APIREGISTRATION_GROUP: Final = "apiregistration.k8s.io"


def local_api_services(table: ResourceTable, remote: Collection[tuple[str, str]]) -> Iterator[APIService]:
    """Yields an APIService for each local group version. `remote` lists the group versions of extension servers."""
    for group, version in table.group_versions():
        if group == APIREGISTRATION_GROUP or (group, version) in remote:
            continue
        is_built_in = (group, version) in PRIORITIES
        of_group, of_version = PRIORITIES.get(
            (group, version), (CUSTOM_GROUP_PRIORITY, CUSTOM_VERSION_PRIORITY)
        )
        yield APIService(
            metadata=ObjectMeta(
                name=f"{version}.{group}", labels={AUTOMANAGED: "onstart" if is_built_in else "true"}
            ),
            spec=APIServiceSpec(
                group=group, version=version, group_priority_minimum=of_group, version_priority=of_version
            ),
        )
