"""The table of API resources: what is served, under which names, with which verbs and subresources.

Discovery, OpenAPI, routing, storage keys, printing and the clients all read this table. ``record`` defines an
entry, ``builtin`` lists the built-in resources, and ``table`` is a cluster's table, which CRDs extend.
``objects`` decodes and defaults a resource's objects, and ``selectable`` reads the values for field
selectors.
"""

from kube.api.resources.builtin import (
    BUILTIN,
    FOLDERS,
    GROUPS,
    OPTIONAL_VERSIONS,
    POD_GROUPS,
    BuiltinApiGroup,
)
from kube.api.resources.objects import ObjectHandler
from kube.api.resources.record import Resource, Subresource
from kube.api.resources.selectable import SelectableField
from kube.api.resources.table import GroupInfo, ResourceTable, build_builtin_resource_table

__all__ = [
    "BUILTIN",
    "FOLDERS",
    "GROUPS",
    "OPTIONAL_VERSIONS",
    "POD_GROUPS",
    "BuiltinApiGroup",
    "GroupInfo",
    "ObjectHandler",
    "Resource",
    "ResourceTable",
    "SelectableField",
    "Subresource",
    "build_builtin_resource_table",
]
