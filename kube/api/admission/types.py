"""The types of the variables that admission expressions can read, with upstream's names and fields."""

from typing import Final

from kube.cel.types import BOOL, DYN, INT, STRING, TIMESTAMP, Field, Kind, Type, list_of, map_of

VARIABLES: Final = "kubernetes.variables"
_STRING_LIST: Final = list_of(STRING)


def record_type(name: str, /, **fields: Type) -> Type:
    named = {key: Field(kind, key) for key, kind in fields.items()}
    return Type(Kind.OBJECT, f"kubernetes.{name}", fields=named)


_GVK: Final = record_type("GroupVersionKind", group=STRING, version=STRING, kind=STRING)
_GVR: Final = record_type("GroupVersionResource", group=STRING, version=STRING, resource=STRING)
USER_INFO: Final = record_type(
    "UserInfo", username=STRING, uid=STRING, groups=_STRING_LIST, extra=map_of(STRING, _STRING_LIST)
)

REQUEST: Final = record_type(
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

_CONDITION: Final = record_type(
    "NamespaceCondition",
    status=STRING,
    type=STRING,
    lastTransitionTime=TIMESTAMP,
    message=STRING,
    reason=STRING,
)
_METADATA: Final = record_type(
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
NAMESPACE: Final = record_type(
    "Namespace",
    metadata=_METADATA,
    spec=record_type("NamespaceSpec", finalizers=_STRING_LIST),
    status=record_type("NamespaceStatus", conditions=list_of(_CONDITION), phase=STRING),
)
