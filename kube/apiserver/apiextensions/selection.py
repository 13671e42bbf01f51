"""Filters custom resources by selector after converting them to the requested version, because a conversion
webhook may move the selected fields.

Source of the semantics: upstream decodes every object into the requested version before it evaluates
selectors.
"""

from collections.abc import Awaitable, Callable
from typing import Any

from msgspec.structs import replace

from kube.apiserver.storage.interface import (
    ListOptions,
    ListResult,
    StoredEvent,
    StoredObjectVersion,
    with_resource_version,
)

Filter = Callable[[Any], bool]


async def list_with_filter(
    options: ListOptions, matches: Filter, read: Callable[[ListOptions], Awaitable[ListResult]]
) -> ListResult:
    """Lists the objects that satisfy ``matches``. ``read`` returns converted but unfiltered objects."""
    limit = 0 if options.resource_version == "0" and not options.continue_ else options.limit
    found: list[StoredObjectVersion] = []
    while True:
        result = await read(options)
        at = [index for index, entry in enumerate(result.entries) if matches(entry.object)]
        missing = limit - len(found)
        if limit and len(at) > missing:
            # The result has more matches than fit on this page. Read it again with a smaller limit, so that
            # the storage layer returns a continue token for the end of the page.
            if not options.continue_:
                options = replace(options, resource_version=result.resource_version, match="Exact")
            result = await read(replace(options, limit=at[missing - 1] + 1))
            at = at[:missing]
        found += [result.entries[index] for index in at]
        if not result.continue_ or len(found) == limit:
            return replace(result, entries=found, remaining=None)
        options = replace(options, resource_version="", match="", continue_=result.continue_)


def filter_event(event: StoredEvent, matches: Filter) -> StoredEvent | None:
    """Translates an event for a watch with a selector: an object that starts matching is ADDED, and one that
    stops matching is DELETED. Returns None if the watch should not see the event.
    """
    if event.type == "BOOKMARK":
        return event
    entry, prev = event.entry, event.prev_entry
    was = prev is not None and matches(prev.object)
    if event.type != "DELETED" and matches(entry.object):
        return event if was or event.type == "ADDED" else StoredEvent("ADDED", entry)
    if not was or prev is None:
        return None
    if event.type == "DELETED":
        return event
    obj = with_resource_version(prev.object, entry.revision)
    return StoredEvent(
        "DELETED", StoredObjectVersion(entry.key, entry.revision, obj, cause=entry.cause), prev
    )
