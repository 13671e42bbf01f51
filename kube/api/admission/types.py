"""The types of the variables that admission expressions can read, with upstream's names and fields."""

from typing import Final

from kube.cel.types import BOOL, DYN, INT, STRING, TIMESTAMP, CelField, Kind, Type, list_of, map_of

VARIABLES: Final = "kubernetes.variables"
_STRING_LIST: Final = list_of(STRING)


def build_cel_object_type(name: str, /, **fields: Type) -> Type:
    named = {key: CelField(kind, key) for key, kind in fields.items()}
    return Type(Kind.OBJECT, f"kubernetes.{name}", fields=named)


_GVK: Final = build_cel_object_type("GroupVersionKind", group=STRING, version=STRING, kind=STRING)
_GVR: Final = build_cel_object_type("GroupVersionResource", group=STRING, version=STRING, resource=STRING)
USER_INFO: Final = build_cel_object_type(
    "UserInfo", username=STRING, uid=STRING, groups=_STRING_LIST, extra=map_of(STRING, _STRING_LIST)
)

REQUEST: Final = build_cel_object_type(
    "AdmissionRequest",
    kind=_GVK,
    resource=_GVR,
    subResource=STRING,
    requestKind=_GVK,
    requestResource=_GVR,
    requestSubResource=STRING,
    name=STRING,
    namespace=STRING,
    operation=STRING,
    userInfo=USER_INFO,
    dryRun=BOOL,
    options=DYN,
)

_CONDITION: Final = build_cel_object_type(
    "NamespaceCondition",
    status=STRING,
    type=STRING,
    lastTransitionTime=TIMESTAMP,
    message=STRING,
    reason=STRING,
)
_METADATA: Final = build_cel_object_type(
    "NamespaceMetadata",
    name=STRING,
    generateName=STRING,
    namespace=STRING,
    labels=map_of(STRING, STRING),
    annotations=map_of(STRING, STRING),
    UID=STRING,
    creationTimestamp=TIMESTAMP,
    deletionGracePeriodSeconds=INT,
    deletionTimestamp=TIMESTAMP,
    generation=INT,
    resourceVersion=STRING,
    finalizers=_STRING_LIST,
)
NAMESPACE: Final = build_cel_object_type(
    "Namespace",
    metadata=_METADATA,
    spec=build_cel_object_type("NamespaceSpec", finalizers=_STRING_LIST),
    status=build_cel_object_type("NamespaceStatus", conditions=list_of(_CONDITION), phase=STRING),
)
