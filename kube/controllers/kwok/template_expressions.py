"""Parses Go text/template expressions: pipelines, function calls, variables and fields."""

import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NoReturn, cast

from kube.controllers.kwok.template_functions import FUNCTIONS, TemplateError, format_like_go

MAX_OUTPUT: Final = 1_000_000
"""The maximum number of characters that a template may produce."""
MAX_NESTING: Final = 100
MAX_STEPS: Final = 100_000
"""The maximum number of actions in one rendering."""
_MAX_HANDLED_SIZE: Final = 20_000_000
"""The total size of the arguments and results of all calls in one rendering, in characters."""
_ITEM_SIZE: Final = 50
_LOOKUP_FUNCTIONS: Final = frozenset(
    ("index", "get", "hasKey", "len", "not", "empty", "default", "first", "last")
)
"""Their time does not depend on the size of their arguments."""

Functions = Mapping[str, Callable[..., Any]]

_TOKEN: Final = re.compile(
    r"""(?P<space>\s*)(?:
    (?P<string>"(?:\\.|[^"\\])*") | (?P<raw>`[^`]*`) | (?P<number>[-+]?\d+(?:\.\d+)?) |
    (?P<field>\.[^\W\d]\w*) | (?P<variable>\$\w*) | (?P<word>[^\W\d]\w*) | (?P<sign>:=|[.()|,=])
    )""",
    re.VERBOSE,
)


class TemplateRenderState:
    """The state of one rendering. ``scopes`` holds the variables, with the innermost scope last."""

    def __init__(self, data: Any, functions: Functions) -> None:
        self.dot: Any = data
        self.functions = functions
        self.scopes: list[dict[str, Any]] = [{"$": data}]
        self.output: list[str] = []
        self._size = 0
        self._steps = 0
        self._handled_size = 0

    def write(self, text: str) -> None:
        self._size += len(text)
        if self._size > MAX_OUTPUT:
            raise TemplateError(f"the template writes more than {MAX_OUTPUT} characters")
        self.output.append(text)

    def enforce_render_step_limit(self) -> None:
        self._steps += 1
        if self._steps > MAX_STEPS:
            raise TemplateError(f"the template takes more than {MAX_STEPS} steps")

    def charge_for_value(self, value: Any) -> None:
        """Steps alone are no limit, because each can double a value."""
        pending = [value]
        while pending:
            match pending.pop():
                case str(text):
                    self._handled_size += len(text)
                case dict(items):
                    self._handled_size += 2 * _ITEM_SIZE * len(items)
                    pending += [*items, *items.values()]
                case list(items) | tuple(items):
                    self._handled_size += _ITEM_SIZE * len(items)
                    pending += items
                case int(number):
                    self._handled_size += (number.bit_length() // 64) ** 2
            if self._handled_size > _MAX_HANDLED_SIZE:
                raise TemplateError(f"the template takes more than {_MAX_HANDLED_SIZE} bytes for its values")

    def find_variable_scope(self, name: str) -> dict[str, Any]:
        for scope in reversed(self.scopes):
            if name in scope:
                return cast("dict[str, Any]", scope)
        raise TemplateError(f"undefined variable {name}")


Value = Callable[[TemplateRenderState], Any]
Step = Callable[[TemplateRenderState], None]


class ExpressionParser:
    """Compiles the code inside one ``{{ }}`` action of a Go template into a function that evaluates it."""

    def __init__(self, code: str) -> None:
        self._code = code
        self._tokens: list[tuple[str, str, bool]] = []
        position = 0
        while position < len(code.rstrip()):
            found = _TOKEN.match(code, position)
            if found is None:
                self._raise_syntax_error()
            assert found.lastgroup is not None
            self._tokens.append((found.lastgroup, found[found.lastgroup], bool(found["space"])))
            position = found.end()
        if sum(text in ("(", "|") for _, text, _ in self._tokens) > MAX_NESTING:
            raise TemplateError(
                f"an action is nested too deeply: the limit is {MAX_NESTING} parentheses and pipes"
            )
        self._at = 0

    def list_words(self) -> list[str]:
        return [text for kind, text, _ in self._tokens if kind == "word"]

    def _raise_syntax_error(self) -> NoReturn:
        raise TemplateError(f"unexpected syntax in {{{{{self._code}}}}}")

    def _peek(self) -> tuple[str, str, bool]:
        return self._tokens[self._at] if self._at < len(self._tokens) else ("end", "", True)

    def parse_pipeline(self) -> tuple[list[str], Value]:
        """Returns the names of the assigned variables and the compiled pipeline. Raises TemplateError."""
        names = self._parse_assignment()
        value = self._parse_commands()
        if self._peek()[0] != "end":
            self._raise_syntax_error()
        if not names:
            return [], value
        declares = names.pop() == ":="

        def assign_variable(state: TemplateRenderState) -> Any:
            found = value(state)
            scope = state.scopes[-1] if declares else state.find_variable_scope(names[-1])
            scope[names[-1]] = found
            return found

        return names, assign_variable

    def _parse_assignment(self) -> list[str]:
        """Parses the start of an assignment. For ``$a, $b :=``, returns ``["$a", "$b", ":="]``. Returns an
        empty list if there is no assignment.
        """
        signs = [text for kind, text, _ in self._tokens if kind == "sign" and text in (":=", "=")]
        if not signs:
            return []
        names = []
        while self._peek()[1] not in (":=", "="):
            kind, text, _ = self._peek()
            if kind == "variable":
                names.append(text)
            elif text != ",":
                self._raise_syntax_error()
            self._at += 1
        self._at += 1
        return [*names, signs[0]]

    def _parse_commands(self) -> Value:
        value = self._parse_command(None)
        while self._peek()[1] == "|" and self._peek()[0] == "sign":
            self._at += 1
            value = self._parse_command(value)
        return value

    def _parse_command(self, last: Value | None) -> Value:
        """Parses a function call or a single operand. ``last`` is the piped value, which becomes the call's
        final argument.
        """
        kind, name, _ = self._peek()
        if kind == "word" and name not in _CONSTANTS:
            self._at += 1
            arguments = list(self._parse_arguments())
            return _compile_call(name, [*arguments, last] if last is not None else arguments)
        value = self._parse_operand()
        if last is not None or value is None or next(self._parse_arguments(), None) is not None:
            self._raise_syntax_error()
        return value

    def _parse_arguments(self) -> Iterator[Value]:
        while (value := self._parse_operand()) is not None:
            yield value

    def _parse_operand(self) -> Value | None:
        kind, text, _ = self._peek()
        if kind == "end" or (kind == "sign" and text not in ("(", ".")):
            return None
        self._at += 1
        value: Value
        if kind == "field":
            value = _compile_field_access(lambda state: state.dot, [text[1:]])
        elif kind == "variable":
            value = lambda state: state.find_variable_scope(text)[text]  # noqa: E731  # each branch builds a closure
        elif text == "(" and kind == "sign":
            value = self._parse_commands()
            if self._peek()[1] != ")":
                self._raise_syntax_error()
            self._at += 1
        elif text == "." and kind == "sign":
            value = lambda state: state.dot  # noqa: E731  # each branch builds a closure
        elif kind == "word" and text not in _CONSTANTS:
            value = _compile_call(text, [])
        else:
            constant = _parse_constant(kind, text)
            value = lambda _: constant  # noqa: E731  # each branch builds a closure
        keys = []
        while self._peek()[0] == "field" and not self._peek()[2]:
            keys.append(self._peek()[1][1:])
            self._at += 1
        return _compile_field_access(value, keys) if keys else value


_CONSTANTS: Final = frozendict({"true": True, "false": False, "nil": None})


def _parse_constant(kind: str, text: str) -> Any:
    match kind:
        case "string":
            return json.loads(text)
        case "raw":
            return text[1:-1]
        case "number":
            return float(text) if "." in text else int(text)
    return _CONSTANTS[text]


def _compile_field_access(value: Value, keys: Sequence[str]) -> Value:
    def read_field(state: TemplateRenderState) -> Any:
        found = value(state)
        for key in keys:
            if isinstance(found, dict):
                found = found.get(key)
            elif found is not None:
                raise TemplateError(f"can't evaluate field {key} in {format_like_go(found)}")
        return found

    return read_field


def _compile_call(name: str, arguments: Sequence[Value]) -> Value:
    if name in ("and", "or"):

        def evaluate_and_or(state: TemplateRenderState) -> Any:
            found = None
            for argument in arguments:
                found = argument(state)
                if bool(found) is (name == "or"):
                    break
            return found

        return evaluate_and_or

    def call_template_function(state: TemplateRenderState) -> Any:
        function = state.functions.get(name) or FUNCTIONS.get(name)
        if function is None:
            raise TemplateError(f"function {name} is not defined")
        state.enforce_render_step_limit()
        values = [argument(state) for argument in arguments]
        try:
            if name in _LOOKUP_FUNCTIONS:
                return function(*values)
            state.charge_for_value(values)
            state.charge_for_value(result := function(*values))
        except (TypeError, ValueError, LookupError, ArithmeticError, AttributeError) as error:
            raise TemplateError(f"error calling {name}: {error}") from None
        return result

    return call_template_function
