"""Helpers for reading the status of APIServices."""

from kube.api.types.apiregistration_v1 import APIService
from kube.apimachinery.meta.accessor import find_condition, has_condition


def is_api_service_available(service: APIService) -> bool:
    return has_condition(service.status.conditions, "Available")


def has_only_simulated_backend(service: APIService) -> bool:
    """Returns whether the extension server's pods are only simulated, so that no real process serves its
    API.
    """
    found = find_condition(service.status.conditions, "Available")
    return found is not None and "no program answers" in found.message
