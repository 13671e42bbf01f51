"""Orders FlowSchemas and maintains their Dangling condition, which reports a missing priority level."""

from collections.abc import Collection, Iterable, Iterator

from msgspec.structs import replace

from kube.api.types.flowcontrol_v1 import FlowSchema, FlowSchemaCondition
from kube.apimachinery.time import Time


def priority_level_name(schema: FlowSchema) -> str:
    return schema.spec.priority_level_configuration.name


def sort_by_precedence(schemas: Iterable[FlowSchema], levels: Collection[str]) -> list[FlowSchema]:
    """Returns the schemas whose priority level exists, sorted by matching precedence."""
    valid = (schema for schema in schemas if priority_level_name(schema) in levels)
    return sorted(valid, key=lambda schema: (schema.spec.matching_precedence, schema.metadata.name))


def update_dangling_conditions(
    schemas: Iterable[FlowSchema], levels: Collection[str], now: Time
) -> Iterator[FlowSchema]:
    """Yields an updated copy of each schema whose Dangling condition needs to change."""
    for schema in schemas:
        level = priority_level_name(schema)
        exists = level in levels
        wanted = FlowSchemaCondition(
            type="Dangling",
            status="False" if exists else "True",
            reason="Found" if exists else "NotFound",
            message=f'This FlowSchema references the PriorityLevelConfiguration object named "{level}" '
            + ("and it exists" if exists else "but there is no such object"),
        )
        others = tuple(held for held in schema.status.conditions if held.type != "Dangling")
        present = [held for held in schema.status.conditions if held.type == "Dangling"]
        if [replace(held, last_transition_time=None) for held in present] != [wanted]:
            conditions = (*others, replace(wanted, last_transition_time=now))
            yield replace(schema, status=replace(schema.status, conditions=conditions))
