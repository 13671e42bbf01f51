"""The syntax tree. The parser expands macros, and the checker adds types and overloads."""

from typing import Any, NamedTuple

from kube.cel.functions import Overload
from kube.cel.types import DYN, Type


class Node:
    """An expression. `position` is the source offset for error messages, and `type` is set by the checker.

    `height` is the nesting depth of operators and selections under this node, which the parser limits.
    """

    __slots__ = ("height", "position", "type")

    def __init__(self, position: int) -> None:
        self.position = position
        self.type: Type = DYN
        self.height = 0


class Literal(Node):
    """A constant. This includes type names such as `int`."""

    __slots__ = ("value",)

    def __init__(self, position: int, value: Any) -> None:
        super().__init__(position)
        self.value = value


class Identifier(Node):
    __slots__ = ("name",)

    def __init__(self, position: int, name: str) -> None:
        super().__init__(position)
        self.name = name


class Select(Node):
    """`operand.field`, or `has(operand.field)` if `test` is set."""

    __slots__ = ("field", "operand", "test")

    def __init__(self, position: int, operand: Node, field: str, *, test: bool = False) -> None:
        super().__init__(position)
        self.operand = operand
        self.field = field
        self.test = test


class FunctionCall(Node):
    """A function or operator, such as `_+_`.

    `target` is the receiver of a member function. `&&` and `||` have two or more arguments. The checker sets
    `overloads` to the matching overloads. There can be several if the types are known only at run time.
    """

    __slots__ = ("arguments", "function", "overloads", "target")

    def __init__(
        self, position: int, function: str, arguments: list[Node], target: Node | None = None
    ) -> None:
        super().__init__(position)
        self.function = function
        self.arguments = arguments
        self.target = target
        self.overloads: list[Overload] = []


class ListLiteral(Node):
    """A list literal. `optional` holds the indices of the elements that are prefixed with `?`."""

    __slots__ = ("elements", "optional")

    def __init__(self, position: int, elements: list[Node], optional: frozenset[int] = frozenset()) -> None:
        super().__init__(position)
        self.elements = elements
        self.optional = optional


class LiteralKeyValue:
    """A key and a value in a map literal. In an object literal the key is a field's name."""

    __slots__ = ("key", "optional", "position", "value")

    def __init__(self, position: int, key: Node, value: Node, *, optional: bool) -> None:
        self.position = position
        self.key = key
        self.value = value
        self.optional = optional


class MapLiteral(Node):
    __slots__ = ("entries",)

    def __init__(self, position: int, entries: list[LiteralKeyValue]) -> None:
        super().__init__(position)
        self.entries = entries


class ObjectLiteral(Node):
    """An object literal: `Name{field: value}`."""

    __slots__ = ("entries", "name")

    def __init__(self, position: int, name: str, entries: list[LiteralKeyValue]) -> None:
        super().__init__(position)
        self.name = name
        self.entries = entries


class ComprehensionFold(NamedTuple):
    """A CEL comprehension expressed as a fold (reduce).

    The accumulator starts as the value of `initial`. While `condition` holds, each iteration sets it to the
    value of `step`. The comprehension evaluates to `result`.
    """

    accumulator: str
    initial: Node
    condition: Node
    step: Node
    result: Node


class Comprehension(Node):
    """A macro that loops over a list or over the keys of a map.

    - `variables`: the names of the two loop variables. The second is "" if the macro has only one.
    - `macro`: `all`, `exists`, `exists_one` or `bind`. For a loop that builds a collection, it is `list`,
      `map` or `entries`.
    - `test` and `body`: the macro's arguments.
    - `fold`: the same loop as cel-go represents it, which determines types and costs.
    """

    __slots__ = ("body", "fold", "macro", "over", "test", "variables")

    def __init__(
        self, position: int, macro: str, over: Node, variables: tuple[str, str], fold: ComprehensionFold
    ) -> None:
        super().__init__(position)
        self.macro = macro
        self.over = over
        self.variables = variables
        self.fold = fold
        self.test: Node | None = None
        self.body: Node = fold.result


def qualified_name(node: Node) -> str:
    """Returns the dotted name, such as `a.b.c`, if the expression is one, and "" otherwise."""
    if isinstance(node, Identifier):
        return node.name
    if isinstance(node, Select) and not node.test and (prefix := qualified_name(node.operand)):
        return f"{prefix}.{node.field}"
    return ""


def is_deeper_than(tree: Node, depth: int) -> bool:
    level = [tree]
    while level and depth:
        level = [child for node in level for child in child_nodes(node)]
        depth -= 1
    return bool(level)


def has_more_nodes_than(tree: Node, count: int) -> bool:
    pending = [tree]
    while pending and count:
        pending += child_nodes(pending.pop())
        count -= 1
    return bool(pending)


def child_nodes(node: Node) -> list[Node]:
    """Returns the direct children of a node."""
    match node:
        case FunctionCall():
            return node.arguments if node.target is None else [node.target, *node.arguments]
        case Select():
            return [node.operand]
        case ListLiteral():
            return node.elements
        case MapLiteral() | ObjectLiteral():
            return [part for entry in node.entries for part in (entry.key, entry.value)]
        case Comprehension():
            fold = node.fold
            return [node.over, fold.initial, fold.condition, fold.step, fold.result]
        case _:
            return []


def references_variable(node: Node, name: str) -> bool:
    """Whether the variable occurs in the expression."""
    return (isinstance(node, Identifier) and node.name == name) or any(
        references_variable(part, name) for part in child_nodes(node)
    )
