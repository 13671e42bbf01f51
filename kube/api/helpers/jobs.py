"""Determines which controller manages a Job."""

from typing import Final

from kube.api.types.batch_v1 import Job

JOB_CONTROLLER: Final = "kubernetes.io/job-controller"
"""The ``spec.managedBy`` value for the built-in Job controller."""


def get_external_controller_name(job: Job) -> str:
    """Returns the name of the external controller that manages the Job, or an empty string."""
    manager = job.spec.managed_by or ""
    return "" if manager == JOB_CONTROLLER else manager
