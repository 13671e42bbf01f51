"""Objects as Tables and as PartialObjectMetadata, the alternate representations of meta.k8s.io.

Source of the semantics: k8s.io/apiserver/pkg/endpoints/handlers/response.go, and the page "Kubernetes API
Concepts", section "Receiving resources as Tables".
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final, cast

from msgspec import Raw
from msgspec.structs import replace

from kube.api.conversion.convert import convert_api_version
from kube.api.printers.columns import DEFAULT, TablePrinter
from kube.api.printers.registry import find_earlier_printer
from kube.api.resources import Resource
from kube.api.types import autoscaling_v1, autoscaling_v2, core_v1, events_v1
from kube.apimachinery.errors import bad_request
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import ListMeta, ObjectMeta, PartialObjectMetadata, Table, TableRow
from kube.apimachinery.serializer import encode
from kube.apiserver.http.messages import Query, first_query_value
from kube.apiserver.storage.interface import ListResult, StoredObjectVersion
from kube.base.concurrency.checkpoints import iter_batches_with_checkpoints

INCLUDE_OBJECT: Final = ("Metadata", "None", "Object")
META_GROUP: Final = "meta.k8s.io"
_NULL: Final = Raw(b"null")
_STORAGE_TYPE_FOR_PRINTING: Final[Mapping[type, type]] = frozendict(
    {
        autoscaling_v1.HorizontalPodAutoscaler: autoscaling_v2.HorizontalPodAutoscaler,
        events_v1.Event: core_v1.Event,
    }
)
"""Maps API types to their storage version, which is what the table printers expect."""


def parse_include_object(query: Query) -> str:
    """Returns the `includeObject` query parameter, which defaults to Metadata. Raises ApiError 400."""
    wanted = first_query_value(query, "includeObject") or "Metadata"
    if wanted not in INCLUDE_OBJECT:
        why = f"includeObject: Invalid value: {quote(wanted)}: must be 'Metadata', 'Object', 'None', or empty"
        raise bad_request(f"Unable to convert to Table as requested: {why}")
    return wanted


class TableBuilder:
    """Builds Table objects for one kind. The `now` parameters are Unix timestamps."""

    def __init__(self, printer: TablePrinter, include: str, version: str) -> None:
        """`include` is the `includeObject` policy, and `version` is the meta.k8s.io API version."""
        self._printer = printer
        self._include = include
        self._api_version = f"{META_GROUP}/{version}"

    def build_header(self, metadata: ListMeta, *, columns: bool = True) -> Table:
        """A table without rows."""
        return Table(
            api_version=self._api_version,
            metadata=metadata,
            # Watch events after the first have null column definitions.
            column_definitions=self._printer.columns if columns else cast("Any", None),
        )

    def build_for_empty_list(self, metadata: ListMeta) -> Table:
        """Returns the Table for an empty list. As upstream, `rows` is null for kinds that only have the
        default columns.
        """
        table = self.build_header(metadata)
        return replace(table, rows=cast("Any", None)) if self._printer is DEFAULT else table

    def build_row(self, obj: Any, encoded: bytes | None, now: float) -> TableRow:
        """`encoded` is the object's JSON, which is needed only if rows contain whole objects."""
        printer, printed = self._printer, obj
        if (stored := _STORAGE_TYPE_FOR_PRINTING.get(type(obj))) is not None:
            printed = convert_api_version(obj, stored)
        cells, conditions = printer.cells(printed, now), printer.conditions(printed)
        return TableRow(cells=cells, conditions=conditions, object=self._encode_row_object(obj, encoded))

    def build_row_for_stored_object(self, entry: StoredObjectVersion, now: float) -> TableRow:
        return self.build_row(entry.object, entry.encoded if self._include == "Object" else None, now)

    def _encode_row_object(self, obj: Any, encoded: bytes | None) -> Raw:
        if self._include == "None":
            return _NULL
        if self._include == "Object":
            return Raw(encoded if encoded is not None else encode(obj))
        return Raw(encode(partial_metadata(obj, self._api_version)))

    def build_for_object(self, obj: Any, encoded: bytes | None, now: float, *, columns: bool = True) -> Table:
        """Returns a single-row Table with the object's resourceVersion."""
        head = self.build_header(ListMeta(resource_version=obj.metadata.resource_version), columns=columns)
        return replace(head, rows=(self.build_row(obj, encoded, now),))


def printer_for_release(resource: Resource, release: str) -> TablePrinter:
    earlier = find_earlier_printer(resource.group, resource.kind, release) if release else None
    return earlier or resource.printer


def printer_for_list(printer: TablePrinter, entries: Iterable[StoredObjectVersion]) -> TablePrinter:
    return printer if printer.of_list is None else printer.of_list(entry.object for entry in entries)


async def sort_for_table(printer: TablePrinter, result: ListResult) -> ListResult:
    """Sorts a list into the printer's row order. A long list is processed over several event loop iterations."""
    order = printer.order
    if order is None:
        return result
    entries, keys = result.entries, []
    # yield to the event loop, as decoding entries can be slow
    async for batch in iter_batches_with_checkpoints(entries, cost=5):
        keys += [order(entry.object) for entry in batch]
    positions = sorted(range(len(entries)), key=keys.__getitem__)
    return replace(result, entries=[entries[at] for at in positions])


def partial_metadata(obj: Any, api_version: str) -> PartialObjectMetadata:
    metadata = getattr(obj, "metadata", None) or ObjectMeta()  # the value of an external metric has none
    return PartialObjectMetadata(kind="PartialObjectMetadata", api_version=api_version, metadata=metadata)
