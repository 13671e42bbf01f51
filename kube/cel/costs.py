"""Statically estimates the worst-case cost of an expression.

The behavior follows cel-go's `checker/cost.go`, including its quirks. Size limits come from the schema of
`self`.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

from kube.cel.ranges import ONE, UNKNOWN, UNLIMITED, EstimateRange, exact_range
from kube.cel.standard_costs import STANDARD_COST_ESTIMATORS
from kube.cel.syntax import tree as syntax
from kube.cel.types import Kind, Type

_ZERO_COST: Final = exact_range(0)
_LIST_CREATION_COST: Final = exact_range(10)
_MAP_CREATION_COST: Final = exact_range(30)
_OBJECT_CREATION_COST: Final = exact_range(40)
_SCALARS: Final = frozenset((Kind.BOOL, Kind.DOUBLE, Kind.DURATION, Kind.INT, Kind.TIMESTAMP, Kind.UINT))


class _KeyValueSizeRanges(NamedTuple):
    """The size ranges of the keys and values in a list or map."""

    kind: Kind
    keys: EstimateRange
    values: EstimateRange


class _VariableSizeEstimate(NamedTuple):
    path: tuple[str, ...]
    size: EstimateRange | None = None
    entries: _KeyValueSizeRanges | None = None


def estimate_expression_cost(tree: syntax.Node, root: Type | None = None) -> EstimateRange:
    """Returns the cost of a checked expression. `root` is the type that the schema declares for `self`."""
    return CostEstimator(root).estimate_cost(tree)


class CostEstimator:
    """Estimates the cost and result size of each node in one syntax tree."""

    def __init__(self, root: Type | None) -> None:
        self._root = root
        self._variables: dict[str, _VariableSizeEstimate] = {}
        self._paths: dict[syntax.Node, tuple[str, ...]] = {}
        self._sizes: dict[syntax.Node, EstimateRange] = {}
        self._entries: dict[syntax.Node, _KeyValueSizeRanges] = {}

    def estimate_size(self, node: syntax.Node) -> EstimateRange:
        """Returns the range of possible sizes of the node's value."""
        return self._known_size(node) or UNKNOWN

    def element_size(self, node: syntax.Node) -> EstimateRange:
        """Returns the size range of a list's elements."""
        path = self._schema_path(node)
        return (self._size_range_from_schema((*path, "@items")) if path else None) or UNKNOWN

    def estimate_cost(self, node: syntax.Node) -> EstimateRange:
        return _ESTIMATORS_BY_NODE_TYPE[type(node)](self, node)

    def identifier_cost(self, node: syntax.Identifier) -> EstimateRange:
        variable = self._variables.get(node.name)
        self._paths[node] = variable.path if variable else (node.name,)
        return ONE

    def estimate_field_select_cost(self, node: syntax.Select) -> EstimateRange:
        cost = self.estimate_cost(node.operand)
        if node.test:
            return cost
        self._paths[node] = (*self._schema_path(node.operand), node.field)
        return cost.plus(ONE) if node.operand.type.kind in (Kind.MAP, Kind.OBJECT, Kind.PARAMETER) else cost

    def list_literal_cost(self, node: syntax.ListLiteral) -> EstimateRange:
        costs, sizes = self._combined_cost_and_size(node.elements)
        self._entries[node] = _KeyValueSizeRanges(Kind.LIST, ONE, sizes)
        return costs.plus(_LIST_CREATION_COST)

    def map_literal_cost(self, node: syntax.MapLiteral) -> EstimateRange:
        keys, key_sizes = self._combined_cost_and_size([entry.key for entry in node.entries])
        values, value_sizes = self._combined_cost_and_size([entry.value for entry in node.entries])
        self._entries[node] = _KeyValueSizeRanges(Kind.MAP, key_sizes, value_sizes)
        return keys.plus(values).plus(_MAP_CREATION_COST)

    def object_literal_cost(self, node: syntax.ObjectLiteral) -> EstimateRange:
        return self._combined_cost_and_size([entry.value for entry in node.entries])[0].plus(
            _OBJECT_CREATION_COST
        )

    def _combined_cost_and_size(self, nodes: list[syntax.Node]) -> tuple[EstimateRange, EstimateRange]:
        """Returns the sum of the nodes' costs and the union of their size ranges."""
        costs, sizes = _ZERO_COST, EstimateRange(UNLIMITED if nodes else 0, 0)
        for node in nodes:
            costs = costs.plus(self.estimate_cost(node))
            sizes = sizes.union(self.estimate_size(node))
        return costs, sizes

    def comprehension_cost(self, node: syntax.Comprehension) -> EstimateRange:
        fold = node.fold
        cost = self.estimate_cost(node.over).plus(self.estimate_cost(fold.initial))
        outer = self._variables
        initial = _VariableSizeEstimate(
            self._schema_path(fold.initial),
            self._known_size(fold.initial),
            self._known_key_and_value_sizes(fold.initial),
        )
        self._variables = outer | {fold.accumulator: initial}
        if node.macro == "bind":
            cost = cost.plus(self.estimate_cost(fold.result))
            self._variables = outer
            self._copy_size_info(fold.result, node)
            return cost
        accumulating = self._variables
        self._variables = accumulating | self._loop_variables(node)
        round_cost = self.estimate_cost(fold.condition).plus(self.estimate_cost(fold.step))
        self._variables = accumulating
        cost = cost.plus(self.estimate_cost(fold.result))
        self._variables = outer
        rounds = self.estimate_size(node.over)
        if isinstance(fold.initial, syntax.Literal):
            self._sizes[node] = self.estimate_size(fold.initial)
        else:
            self._sizes[node] = rounds
            if entries := self._known_key_and_value_sizes(fold.step):
                self._entries[node] = entries
        return cost.plus(rounds.times(round_cost))

    def _loop_variables(self, node: syntax.Comprehension) -> dict[str, _VariableSizeEstimate]:
        path, entries = self._schema_path(node.over), self._known_key_and_value_sizes(node.over)
        is_list = (entries.kind if entries else node.over.type.kind) is Kind.LIST
        keys, values = ("@indices", "@items") if is_list else ("@keys", "@values")
        key = _VariableSizeEstimate((*path, keys), entries and entries.keys)
        value = _VariableSizeEstimate((*path, values), entries and entries.values)
        first, second = node.variables
        if second:
            return {first: key, second: value}
        return {first: value if is_list else key}

    def call_cost(self, node: syntax.FunctionCall) -> EstimateRange:
        if node.function == "dyn":
            cost = self.estimate_cost(node.arguments[0]).plus(ONE)
            self._copy_size_info(node.arguments[0], node)
            return cost
        costs = []
        for argument in node.arguments:
            costs.append(self.estimate_cost(argument))
            self._known_size(argument)
        target = _ZERO_COST if node.target is None else self.estimate_cost(node.target)
        if node.function in ("_&&_", "_||_"):
            return EstimateRange(costs[0].least, min(sum(cost.most for cost in costs), UNLIMITED))
        if node.function == "_?_:_":
            return self._conditional_cost(node, costs)
        operands = node.arguments if node.target is None else [node.target, *node.arguments]
        total, size = EstimateRange(UNLIMITED, 0), None
        for overload in node.overloads:
            estimator = overload.estimate or STANDARD_COST_ESTIMATORS.get(overload.id)
            cost, result = estimator(self, *operands) if estimator else (ONE, None)
            total = total.union(cost)
            if result:
                size = size.union(result) if size else result
            if overload.id in _PATH_STEP_BY_INDEX_OVERLOAD:
                entries = self._known_key_and_value_sizes(operands[0])
                size = entries.values if entries else None
                self._paths[node] = (
                    *self._schema_path(operands[0]),
                    _PATH_STEP_BY_INDEX_OVERLOAD[overload.id],
                )
            size = size or self._known_size(node)
        if size:
            self._sizes[node] = size
        if node.function == "_+_":
            self._merge_container_element_sizes(node, *operands)
        return _sum_ranges([target, total, *costs])

    def _conditional_cost(self, node: syntax.FunctionCall, costs: list[EstimateRange]) -> EstimateRange:
        _, then, otherwise = node.arguments
        self._sizes[node] = self.estimate_size(then).union(self.estimate_size(otherwise))
        self._merge_container_element_sizes(node, then, otherwise)
        return costs[0].plus(costs[1].union(costs[2]))

    def _merge_container_element_sizes(
        self, node: syntax.Node, left: syntax.Node, right: syntax.Node
    ) -> None:
        one, other = self._known_key_and_value_sizes(left), self._known_key_and_value_sizes(right)
        if one and other:
            self._entries[node] = _KeyValueSizeRanges(
                one.kind, one.keys.union(other.keys), one.values.union(other.values)
            )

    def _copy_size_info(self, source: syntax.Node, target: syntax.Node) -> None:
        if size := self._known_size(source):
            self._sizes[target] = size
        if entries := self._known_key_and_value_sizes(source):
            self._entries[target] = entries

    def _schema_path(self, node: syntax.Node) -> tuple[str, ...]:
        if isinstance(node, syntax.Identifier) and (variable := self._variables.get(node.name)):
            return variable.path
        return self._paths.get(node, ())

    def _known_key_and_value_sizes(self, node: syntax.Node) -> _KeyValueSizeRanges | None:
        found = self._entries.get(node)
        if (
            found is None
            and isinstance(node, syntax.Identifier)
            and (variable := self._variables.get(node.name))
        ):
            return variable.entries
        return found

    def _known_size(self, node: syntax.Node) -> EstimateRange | None:
        if size := self._sizes.get(node):
            return size
        if size := _literal_length_range(node):
            return size
        if size := self._size_range_from_schema(self._schema_path(node)):
            self._sizes[node] = size
            return size
        if _is_scalar(node.type):
            return ONE
        variable = self._variables.get(node.name) if isinstance(node, syntax.Identifier) else None
        return variable.size if variable else None

    def _size_range_from_schema(self, path: tuple[str, ...]) -> EstimateRange | None:
        """Returns the minimum and maximum size that the schema allows for the field at ``path``. The first
        element of the path is taken to be CEL's `self`.
        """
        declared = self._root
        if not path or declared is None:
            return None
        for name in path[1:]:
            declared = _child_type(declared, name)
            if declared is None:
                return None
        return EstimateRange(0, declared.max_elements or 0)


def _sum_ranges(costs: list[EstimateRange]) -> EstimateRange:
    total = _ZERO_COST
    for cost in costs:
        total = total.plus(cost)
    return total


def _child_type(declared: Type, name: str) -> Type | None:
    if name in ("@items", "@values"):
        return declared.parameters[-1] if declared.kind in (Kind.LIST, Kind.MAP) else None
    if name == "@keys":
        return declared.parameters[0] if declared.kind is Kind.MAP else None
    field = declared.fields.get(name)
    # A field named after a reserved word has two spellings, such as `__namespace__` and `namespace`. Only the
    # first gets the schema's size limit.
    return None if field is None or f"__{name}__" in declared.fields else field.type


def _literal_length_range(node: syntax.Node) -> EstimateRange | None:
    if isinstance(node, syntax.Literal):
        return exact_range(len(node.value) if isinstance(node.value, (str, bytes)) else 1)
    if isinstance(node, syntax.ListLiteral):
        return exact_range(len(node.elements))
    return exact_range(len(node.entries)) if isinstance(node, syntax.MapLiteral) else None


def _is_scalar(declared: Type) -> bool:
    if declared.kind is Kind.OPAQUE and declared.name == "optional_type":
        return _is_scalar(declared.parameters[0])
    return declared.kind in _SCALARS


_ESTIMATORS_BY_NODE_TYPE: Final[dict[type[syntax.Node], Callable[..., EstimateRange]]] = {
    syntax.FunctionCall: CostEstimator.call_cost,
    syntax.Comprehension: CostEstimator.comprehension_cost,
    syntax.Identifier: CostEstimator.identifier_cost,
    syntax.ListLiteral: CostEstimator.list_literal_cost,
    syntax.Literal: lambda *_: _ZERO_COST,
    syntax.MapLiteral: CostEstimator.map_literal_cost,
    syntax.ObjectLiteral: CostEstimator.object_literal_cost,
    syntax.Select: CostEstimator.estimate_field_select_cost,
}
_PATH_STEP_BY_INDEX_OVERLOAD: Final = frozendict({"index_list": "@items", "index_map": "@values"})
