"""What a run can do wrong, as data, and the sentences that describe it."""

from typing import Final

from msgspec import Struct

from kube.shake.core.records import ObjectRef

_SENTENCE_BY_TYPE: Final = {
    "missing": "{ref} is missing",
    "not-created": "{ref} was never created",
    "left-over": "{ref} is left over",
    "stuck": "{ref} is stuck in deletion",
    "field": "{ref} differs in {subject}",
    "recreated": "{ref} was deleted and created again",
    "deleted": "{ref} was deleted by the operator",
    "not-deleted": "{ref} was not deleted",
    "rbac": "RBAC refuses to let the operator {subject}",
    "panic": "the operator recovers from a panic: {subject}",
    "traceback": "the operator logs a traceback: {subject}",
    "failing-reconcile": "the reconcile of {ref} always fails",
    "rejected-write": "the server rejects the operator's {subject} of {ref}",
    "test-fails": "the test fails",
    "test-hangs": "the test does not end",
    "test-gives-up": "the test gives up while a state is hidden",
    "never-settles": "the cluster never settles",
    "operator-ends": "the operator ends",
    "no-connection": "the operator does not connect",
}
_PREFIX_BY_STEP: Final = {"": "", "change": "unlike a fresh object: ", "revert": "after taking it back: "}


class DifferenceKey(Struct, frozen=True, order=True, omit_defaults=True, forbid_unknown_fields=True):
    """Identifies a difference. It is the same each time the same bug occurs, and ``--known`` files store it."""

    type: str
    """What is wrong, such as ``missing``, ``field`` or ``test-fails``."""
    kind: str = ""
    """The kind of the object, if the difference concerns one."""
    namespace: str = ""
    """The namespace of that object."""
    name: str = ""
    """The name of that object."""
    subject: str = ""
    """The field, permission or error that the difference concerns."""
    step: str = ""
    """In a ``change`` trial, the step after which the state differs: ``change`` or ``revert``."""


class Difference(Struct, frozen=True, rename="camel"):
    """One way in which a trial's outcome differs from the runs without faults."""

    what: str
    """A description for people. Programs should read ``key``."""
    detail: str = ""
    """The values that differ, which may vary between occurrences."""
    key: DifferenceKey = DifferenceKey("")
    """What differs."""
    is_extra_field: bool = False
    """Whether the expected state does not have the field at all."""


def new_difference(
    type_: str,
    ref: ObjectRef | None = None,
    subject: str = "",
    *,
    detail: str = "",
    is_extra_field: bool = False,
) -> Difference:
    ref = ref or ObjectRef("", "", "")
    key = DifferenceKey(type_, ref.kind, ref.namespace, ref.name, subject)
    return Difference(describe_difference(key), detail, key, is_extra_field)


def describe_difference(key: DifferenceKey) -> str:
    sentence = _SENTENCE_BY_TYPE[key.type].format(ref=get_object_ref(key), subject=key.subject)
    return _PREFIX_BY_STEP[key.step] + sentence


def get_object_ref(key: DifferenceKey) -> ObjectRef:
    return ObjectRef(key.kind, key.namespace, key.name)


def is_below_field(key: DifferenceKey, prefix: str) -> bool:
    """Returns whether the difference is in a field whose path begins with ``prefix``."""
    return key.type == "field" and key.subject.startswith(prefix)
