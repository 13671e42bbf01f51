"""Validates a KubeSchedulerConfiguration, with the same error messages as kube-scheduler.

Semantics: pkg/scheduler/apis/config/validation/validation.go and k8s.io/component-base/config/validation.
"""

from collections.abc import Container
from typing import Final

from msgspec.structs import fields

from kube.api.helpers.resource_names import is_extended_resource_name
from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.scheduler.config.plugin_args import parse_duration_or_report_error
from kube.scheduler.config.types import (
    VERSION,
    ClientConnection,
    KubeSchedulerConfiguration,
    LeaderElectionConfig,
    Plugins,
    SchedulerProfile,
)
from kube.scheduler.extenders import Extender

_REMOVED_PLUGINS: Final = ("AzureDiskLimits", "CinderLimits", "EBSLimits", "GCEPDLimits")
"""Plugins that were removed in version v1."""
_MUST_BE_POSITIVE_MESSAGE: Final = "must be greater than zero"


def validate(configuration: KubeSchedulerConfiguration, field: Field, plugins: Container[str]) -> None:
    """Validates the configuration. ``plugins`` holds the names of all available plugins. Profile names must
    already be defaulted.
    """
    _validate_client(configuration.client_connection, field.child("clientConnection"))
    _validate_election(configuration.leader_election, field.child("leaderElection"))
    if configuration.parallelism <= 0:
        detail = "should be an integer value greater than zero"
        field.child("parallelism").report_invalid(configuration.parallelism, detail)
    _validate_profiles(configuration.profiles, field.child("profiles"), plugins)
    _validate_percentage(configuration.percentage_of_nodes_to_score, field.child("percentageOfNodesToScore"))
    first, most = configuration.pod_initial_backoff_seconds, configuration.pod_max_backoff_seconds
    if first <= 0:
        field.child("podInitialBackoffSeconds").report_invalid(first, "must be greater than 0")
    if most < first:
        detail = "must be greater than or equal to PodInitialBackoffSeconds"
        field.child("podMaxBackoffSeconds").report_invalid(most, detail)
    _validate_extenders(configuration.extenders, field.child("extenders"))


def _validate_client(client: ClientConnection, field: Field) -> None:
    if client.burst < 0:
        field.child("burst").report_invalid(client.burst, "must be non-negative")


def _validate_election(election: LeaderElectionConfig, field: Field) -> None:
    if not election.leader_elect:
        return
    seconds = {
        name: parse_duration_or_report_error(text, field.child(name))
        for name, text in (
            ("leaseDuration", election.lease_duration),
            ("renewDeadline", election.renew_deadline),
            ("retryPeriod", election.retry_period),
        )
    }
    for name, number in seconds.items():
        if number is not None and number <= 0:
            field.child(name).report_invalid(number, _MUST_BE_POSITIVE_MESSAGE)
    lease, deadline = seconds["leaseDuration"], seconds["renewDeadline"]
    if lease is not None and deadline is not None and lease <= deadline:
        field.child("leaseDuration").report_invalid(
            election.renew_deadline, "must be greater than `RenewDeadline`"
        )
    if election.resource_lock != "leases":
        field.child("resourceLock").report_invalid(
            election.resource_lock, 'resourceLock value must be "leases"'
        )


def _validate_percentage(percentage: int | None, field: Field) -> None:
    if percentage is not None and not 0 <= percentage <= 100:
        field.report_invalid(percentage, "not in valid range [0-100]")


def _validate_profiles(profiles: tuple[SchedulerProfile, ...], field: Field, plugins: Container[str]) -> None:
    seen: dict[str, Field] = {}
    for at, profile in field.iter_items(profiles):
        name = at.child("schedulerName")
        if not profile.scheduler_name:
            name.required()
        elif profile.scheduler_name in seen:
            name.duplicate(profile.scheduler_name)
        seen.setdefault(profile.scheduler_name, name)
        _validate_percentage(profile.percentage_of_nodes_to_score, at.child("percentageOfNodesToScore"))
        _validate_plugins(profile.plugins, at.child("plugins"), plugins)
        _validate_plugin_config(profile, at.child("pluginConfig"))
        if profile.plugins.queue_sort != profiles[0].plugins.queue_sort:
            queue_sort = profile.plugins.queue_sort
            at.child("plugins", "queueSort").report_invalid(queue_sort, "must be the same for all profiles")


def _validate_plugins(chosen: Plugins, field: Field, plugins: Container[str]) -> None:
    for point in fields(Plugins):
        enabled = field.child(point.encode_name, "enabled")
        seen = set()
        for at, plugin in enabled.iter_items(getattr(chosen, point.name).enabled):
            if plugin.name in seen:
                at.child("name").duplicate(plugin.name)
            seen.add(plugin.name)
            if plugin.name in _REMOVED_PLUGINS:
                at.report_invalid(plugin.name, _removed_plugin_message())
            elif plugin.name not in plugins:
                at.child("name").not_found(plugin.name, "does not exist in the plugin registry")


def _validate_plugin_config(profile: SchedulerProfile, field: Field) -> None:
    seen = set()
    for at, each in field.iter_items(profile.plugin_config):
        if each.name in seen:
            at.duplicate(each.name)
        seen.add(each.name)
        if each.name in _REMOVED_PLUGINS:
            at.report_invalid(each.name, _removed_plugin_message())


def _removed_plugin_message() -> str:
    return f'was invalid in version "v1" (KubeSchedulerConfiguration is version "{VERSION}")'


def _validate_extenders(extenders: tuple[Extender, ...], field: Field) -> None:
    managed = set()
    for at, extender in field.iter_items(extenders):
        if extender.prioritize_verb and extender.weight <= 0:
            at.child("weight").report_invalid(extender.weight, "must have a positive weight applied to it")
        parse_duration_or_report_error(extender.http_timeout, at.child("httpTimeout"))
        for resource_at, resource in at.child("managedResources").iter_items(extender.managed_resources):
            name = resource_at.child("name")
            if complaints := names.check_label_key(resource.name):
                name.report_invalid(resource.name, *complaints)
            elif not is_extended_resource_name(resource.name):
                name.report_invalid(resource.name, "is an invalid extended resource name")
            if resource.name in managed:
                name.report_invalid(resource.name, "duplicate extender managed resource name")
            managed.add(resource.name)
    binders = sum(bool(extender.bind_verb) for extender in extenders)
    if binders > 1:
        found = f"found {binders} extenders implementing bind"
        field.report_invalid(found, "only one extender can implement bind")
