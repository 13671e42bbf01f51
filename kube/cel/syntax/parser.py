"""Parses an expression into a syntax tree, with the same error messages as cel-go.

A grammar rule is a generator that yields each nested expression, and is sent its tree. So the 250 levels that
Kubernetes allows take no more of Python's stack than one.
"""

from collections.abc import Callable, Generator
from typing import Any, Final

from kube.cel.errors import CompileIssue, build_compile_error
from kube.cel.syntax import literals
from kube.cel.syntax import tree as syntax
from kube.cel.syntax.lexer import tokenize
from kube.cel.syntax.macros import MacroError, expand_cel_bind_macro, expand_macro
from kube.cel.syntax.stream import ParseAborted, TokenStream, format_expected_tokens
from kube.cel.syntax.words import RESERVED

type _Rule[T] = Generator[Any, syntax.Node, T]

_MAX_SOURCE_LENGTH: Final = 100_000
_MAX_DEPTH: Final = 250
_MAX_TREE_DEPTH: Final = 270
"""Unlike ``_MAX_DEPTH``, this counts every kind of node. The later passes take three stack frames for each."""
_BINARY_OPERATORS: Final = frozendict(
    {
        "||": (1, "_||_"),
        "&&": (2, "_&&_"),
        **{sign: (3, f"_{sign}_") for sign in ("<", "<=", ">=", ">", "==", "!=")},
        "in": (3, "@in"),
        "+": (4, "_+_"),
        "-": (4, "_-_"),
        "*": (5, "_*_"),
        "/": (5, "_/_"),
        "%": (5, "_%_"),
    }
)
_EXPRESSION_START_KINDS: Final = frozenset(
    ("NAME", "INT", "UINT", "FLOAT", "STRING", "BYTES", "true", "false", "null", "(", "[", "{", ".", "-", "!")
)
_CONSTANTS: Final = frozendict({"true": True, "false": False, "null": None})


def parse(source: str, *, binds: bool = False) -> syntax.Node:
    """Parses an expression. Raises CompileError for a syntax error. `binds` enables the `cel.bind` macro."""
    if len(source) > _MAX_SOURCE_LENGTH:
        message = f"expression code point size exceeds limit: size: {len(source)}, limit {_MAX_SOURCE_LENGTH}"
        raise build_compile_error(source, [CompileIssue(-1, message)])
    tokens, issues = tokenize(source)
    parser = _Parser(tokens, issues)
    parser.binds = binds
    try:
        tree = parser.run()
        if parser.token.kind != "EOF":
            parser.skip_unexpected_token("<EOF>", ("EOF",))
    except ParseAborted:
        pass
    if issues:
        raise build_compile_error(source, issues)
    return tree


class _Parser(TokenStream):
    binds = False

    def run(self) -> syntax.Node:
        rules = [self.parse_expression()]
        node: Any = None
        while rules:
            if len(rules) > _MAX_DEPTH:
                self.issues.append(CompileIssue(-1, f"expression recursion limit exceeded: {_MAX_DEPTH}"))
                raise ParseAborted
            try:
                rules.append(rules[-1].send(node))
                node = None
            except StopIteration as finished:
                rules.pop()
                node = finished.value
        return self.require_limited_depth(node)

    def require_limited_depth(self, tree: syntax.Node) -> syntax.Node:
        if syntax.is_deeper_than(tree, _MAX_TREE_DEPTH):
            self.issues.append(CompileIssue(-1, "max recursion depth exceeded"))
            raise ParseAborted
        return tree

    def parse_expression(self, *more: str) -> _Rule[syntax.Node]:
        condition = yield from self.parse_binary(*more)
        position = self.token.position
        if self.consume_if_kind("?"):
            then = yield from self.parse_binary()
            self.expect_colon()
            branches = [condition, then, (yield self.parse_expression())]
            condition = self.set_node_height(branches, syntax.FunctionCall(position, "_?_:_", branches))
        return condition

    def parse_binary(self, *more: str) -> _Rule[syntax.Node]:
        operands = [(yield from self.parse_unary(*more))]
        operators: list[tuple[int, str, int]] = []
        while self.token.kind in _BINARY_OPERATORS:
            strength, function = _BINARY_OPERATORS[self.token.kind]
            while operators and operators[-1][0] >= strength:
                self.reduce_top_operator(operands, operators)
            operators.append((strength, function, self.advance().position))
            operands.append((yield from self.parse_unary()))
        while operators:
            self.reduce_top_operator(operands, operators)
        return operands[0]

    def reduce_top_operator(self, operands: list[syntax.Node], operators: list[tuple[int, str, int]]) -> None:
        """Apply the last operator to the last two operands. Chains of `&&` and of `||` become one call."""
        _, function, position = operators.pop()
        right = operands.pop()
        left = operands[-1]
        if function not in ("_&&_", "_||_"):
            operands[-1] = self.set_node_height(
                [left, right], syntax.FunctionCall(position, function, [left, right])
            )
        elif isinstance(left, syntax.FunctionCall) and left.function == function:
            left.arguments.append(right)
            left.height = max(left.height, right.height)
        else:
            operands[-1] = self.set_node_height(
                [left, right], syntax.FunctionCall(position, function, [left, right]), 0
            )

    def set_node_height(self, below: list[syntax.Node], node: syntax.Node, levels: int = 1) -> syntax.Node:
        """Sets the node's height from that of its children, and returns the node."""
        node.height = max([part.height for part in below], default=0) + levels
        if node.height > _MAX_DEPTH:
            self.issues.append(CompileIssue(-1, "max recursion depth exceeded"))
            raise ParseAborted
        return node

    def parse_unary(self, *more: str) -> _Rule[syntax.Node]:
        """Parses a member expression with optional unary operators, such as `!a.b[c].d(e)`."""
        sign = self.token
        if sign.kind not in ("!", "-"):
            return (yield from self.parse_member(*more))
        count = 0
        while self.token.kind == sign.kind:
            self.advance()
            count += 1
        if sign.kind == "-" and count == 1 and self.token.kind in ("INT", "FLOAT"):
            count = 0
            number = self.token._replace(
                text=f"-{self.token.text}", position=self.tokens[self.index - 1].position
            )
            self.tokens[self.index] = self.token = number
        elif self.token.kind == "!":
            raise self.report_and_abort_parse(f"no viable alternative at input '{'-' * count}!'")
        elif self.token.kind == "-":
            self.advance()
            raise self.report_and_abort_parse(f"no viable alternative at input '-{self.token.text}'")
        node = yield from self.parse_member()
        return (
            self.set_node_height([node], syntax.FunctionCall(sign.position, f"{sign.kind}_", [node]), 0)
            if count % 2
            else node
        )

    def parse_member(self, *more: str) -> _Rule[syntax.Node]:
        node = yield from self.parse_primary(*more)
        while True:
            position = self.token.position
            if self.consume_if_kind("."):
                node = yield from self.parse_field_selection(position, node)
            elif self.consume_if_kind("["):
                function = "_[?_]" if self.consume_if_kind("?") else "_[_]"
                index = yield self.parse_expression("?" if function == "_[_]" else "")
                self.expect_closing_bracket("]")
                node = self.set_node_height(
                    [node, index], syntax.FunctionCall(position, function, [node, index])
                )
            elif self.token.kind == "{" and (name := syntax.qualified_name(node)):
                self.advance()
                node = syntax.ObjectLiteral(position, name, (yield from self.parse_entries(fields=True)))
            else:
                return node

    def parse_field_selection(self, position: int, operand: syntax.Node) -> _Rule[syntax.Node]:
        optional = self.consume_if_kind("?")
        name = self.token
        if name.kind not in ("NAME", "QUOTED"):
            following = "" if name.kind == "EOF" else name.text
            raise self.report_and_abort_parse(f"no viable alternative at input '.{following}'")
        self.advance()
        field = name.text
        if name.kind == "QUOTED":
            self.issues.append(CompileIssue(name.position, "unsupported syntax: '`'"))
        if optional:
            return self.set_node_height(
                [operand],
                syntax.FunctionCall(position, "_?._", [operand, syntax.Literal(name.position, field)]),
            )
        opening = self.token.position
        if name.kind == "NAME" and self.consume_if_kind("("):
            return (yield from self.parse_call(opening, name.text, operand))
        return self.set_node_height([operand], syntax.Select(position, operand, field))

    def parse_call(
        self, position: int, function: str, target: syntax.Node | None = None
    ) -> _Rule[syntax.Node]:
        arguments: list[syntax.Node] = []
        if not self.consume_if_kind(")"):
            arguments.append((yield self.parse_expression(")")))
            while self.consume_if_kind(","):
                arguments.append((yield self.parse_expression()))
            self.expect_closing_bracket(")")
        try:
            expanded = expand_macro(position, function, target, arguments)
            if expanded is None and self.binds:
                expanded = expand_cel_bind_macro(position, function, target, arguments)
        except MacroError as error:
            self.issues.append(error.issue)
            return syntax.Literal(position, None)
        below = arguments if target is None else [target, *arguments]
        return self.set_node_height(
            below,
            expanded or syntax.FunctionCall(position, function, arguments, target),
            len(below) - len(arguments),
        )

    def parse_primary(self, *more: str) -> _Rule[syntax.Node]:
        token = self.token
        if token.kind == "NAME" or (token.kind == "." and self.tokens[self.index + 1].kind == "NAME"):
            return (yield from self.parse_identifier_or_call())
        if token.kind in _CONSTANTS:
            return syntax.Literal(self.advance().position, _CONSTANTS[token.kind])
        if token.kind in _LITERALS:
            return self.parse_literal()
        if token.kind not in ("(", "[", "{"):
            self.skip_unexpected_token(format_expected_tokens(*more), _EXPRESSION_START_KINDS)
            return (yield from self.parse_member(*more))
        self.advance()
        if token.kind == "[":
            return (yield from self.parse_list_literal(token.position))
        if token.kind == "{":
            entries = yield from self.parse_entries(fields=False)
            return self.set_node_height(
                [entry.value for entry in entries], syntax.MapLiteral(token.position, entries), 0
            )
        node = yield self.parse_expression()
        self.expect_closing_bracket(")")
        return node

    def parse_identifier_or_call(self) -> _Rule[syntax.Node]:
        start = self.token.position
        dot = "." if self.consume_if_kind(".") else ""
        name = self.advance()
        if name.text in RESERVED:
            self.issues.append(CompileIssue(start, f"reserved identifier: {name.text}"))
        opening = self.token.position
        if self.consume_if_kind("("):
            return (yield from self.parse_call(opening, dot + name.text))
        return syntax.Identifier(name.position, dot + name.text)

    def parse_literal(self) -> syntax.Node:
        token = self.advance()
        value, complaint = _LITERALS[token.kind]
        decoded = value(token.text)
        if decoded is None:
            self.issues.append(CompileIssue(token.position, complaint))
        return syntax.Literal(token.position, decoded)

    def parse_list_literal(self, position: int) -> _Rule[syntax.Node]:
        elements: list[syntax.Node] = []
        optional = set()
        more: tuple[str, ...] = ("]", ",", "?")
        while self.token.kind not in ("]", ","):
            if self.consume_if_kind("?"):
                optional.add(len(elements))
                more = ()
            elements.append((yield self.parse_expression(*more)))
            more = ()
            if not self.accept_separator("]"):
                break
        self.expect_list_end("]")
        return self.set_node_height(elements, syntax.ListLiteral(position, elements, frozenset(optional)), 0)

    def parse_entries(self, *, fields: bool) -> _Rule[list[syntax.LiteralKeyValue]]:
        entries = []
        more: tuple[str, ...] = ("}", ",", "?")
        while self.token.kind not in ("}", ","):
            optional = self.consume_if_kind("?")
            more = () if optional else more
            key = self.parse_field_name(*more) if fields else (yield self.parse_expression(*more))
            more = ()
            colon = self.expect_colon()
            entries.append(
                syntax.LiteralKeyValue(colon, key, (yield self.parse_expression()), optional=optional)
            )
            if not self.accept_separator("}"):
                break
        self.expect_list_end("}")
        return entries

    def parse_field_name(self, *more: str) -> syntax.Node:
        name = self.token
        if name.kind not in ("NAME", "QUOTED"):
            names = format_expected_tokens(*more, start=("IDENTIFIER", "ESC_IDENTIFIER"))
            raise self.report_and_abort_parse(f"mismatched input '{name.text}' expecting {names}")
        self.advance()
        if name.kind == "QUOTED":
            self.issues.append(CompileIssue(name.position, "unsupported syntax: '`'"))
        return syntax.Literal(name.position, name.text)


_LITERALS: Final[dict[str, tuple[Callable[[str], Any], str]]] = {
    "BYTES": (literals.parse_bytes, "unable to unescape string"),
    "FLOAT": (float, "invalid double literal"),
    "INT": (literals.parse_int, "invalid int literal"),
    "STRING": (literals.parse_string, "invalid unicode code point"),
    "UINT": (literals.parse_uint, "invalid uint literal"),
}
