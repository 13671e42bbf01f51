"""The order in which flow schemas are tried, and their condition Dangling, which shows if their level is missing."""

from collections.abc import Collection, Iterable, Iterator

from msgspec.structs import replace

from kube.api.types.flowcontrol_v1 import FlowSchema, FlowSchemaCondition
from kube.apimachinery.time import Time


def level_of(schema: FlowSchema) -> str:
    return schema.spec.priority_level_configuration.name


def in_order(schemas: Iterable[FlowSchema], levels: Collection[str]) -> list[FlowSchema]:
    """Schemas whose level exists, by precedence."""
    valid = (schema for schema in schemas if level_of(schema) in levels)
    return sorted(valid, key=lambda schema: (schema.spec.matching_precedence, schema.metadata.name))


def with_conditions(
    schemas: Iterable[FlowSchema], levels: Collection[str], now: Time
) -> Iterator[FlowSchema]:
    """The schemas whose condition Dangling has to change, with the new condition."""
    for schema in schemas:
        level = level_of(schema)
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
