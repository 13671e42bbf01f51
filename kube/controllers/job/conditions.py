from typing import Final

from kube.api.types.batch_v1 import Job, JobCondition
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.time import time_from_unix_seconds

SUSPENDED: Final = "Suspended"
SUCCESS_CRITERIA_MET: Final = "SuccessCriteriaMet"
SUCCESS_POLICY: Final = "SuccessPolicy"
"""The reason of the SuccessCriteriaMet condition when the Job's success policy is met."""
FAILURE_TARGET: Final = "FailureTarget"
COMPLETE: Final = "Complete"
FAILED: Final = "Failed"

FINAL_CONDITION_BY_INTERIM: Final = frozendict({SUCCESS_CRITERIA_MET: COMPLETE, FAILURE_TARGET: FAILED})
"""Maps each interim Job condition to its final condition. The final one is added once all pods have
terminated and been counted.
"""

Conditions = tuple[JobCondition, ...]


def new_job_condition(
    type_: str, reason: str, message: str, now: float, *, status: str = "True"
) -> JobCondition:
    moment = time_from_unix_seconds(now)
    return JobCondition(
        type=type_,
        status=status,
        last_probe_time=moment,
        last_transition_time=moment,
        reason=reason,
        message=message,
    )


def find_true_condition(job: Job, *types: str) -> JobCondition | None:
    for type_ in types:
        found = find_condition(job.status.conditions, type_)
        if found is not None and found.status == "True":
            return found
    return None


def is_finished(job: Job) -> bool:
    return find_true_condition(job, COMPLETE, FAILED) is not None


def ensure_condition(conditions: Conditions, new: JobCondition) -> Conditions:
    """Returns the conditions with ``new`` replacing the condition of the same type. If there is none, ``new``
    is appended, unless its status is False.
    """
    old = find_condition(conditions, new.type)
    if old is None:
        return conditions if new.status == "False" else (*conditions, new)
    if (old.status, old.reason, old.message) == (new.status, new.reason, new.message):
        return conditions
    return tuple(new if each is old else each for each in conditions)
