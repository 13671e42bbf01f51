"""Renders Go text/template templates with JSON data.

Templates are compiled to closures. A missing field evaluates to None, as with Go maps. The actions
``define``, ``template`` and ``block`` are not supported.
"""

import re
from collections.abc import Container, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any, Final, NoReturn

from kube.base.cache import memoize
from kube.controllers.kwok.template_expressions import (
    MAX_NESTING,
    MAX_STEPS,
    ExpressionParser,
    Functions,
    Step,
    TemplateRenderState,
)
from kube.controllers.kwok.template_functions import FUNCTIONS, TemplateError, format_like_go

_ACTION: Final = re.compile(
    r"""(?P<before>(?<!\s)\s*\{\{-(?=\s)|\{\{)(?P<code>(?:"(?:\\.|[^"\\])*"|`[^`]*`|[^"`}]|\}(?!\}))*?)(?P<after>(?<=\s)-\}\}\s*|\}\})"""
)
_COMMENT: Final = re.compile(r"\s*/\*.*\*/\s*", re.DOTALL)
_KEYWORD: Final = re.compile(r"(\w*)(.*)", re.DOTALL)
_SPECIAL_WORDS: Final = (
    "if",
    "else",
    "end",
    "with",
    "range",
    "break",
    "continue",
    "and",
    "or",
    "true",
    "false",
    "nil",
)


class _Break(Exception):  # noqa: N818  # control flow, not an error
    pass


class _Continue(Exception):  # noqa: N818  # control flow, not an error
    pass


def render(template: str, data: Any, functions: Functions) -> str:
    """Renders a template. ``functions`` extend the built-in functions. Raises TemplateError."""
    state = TemplateRenderState(data, functions)
    try:
        _compile_template(template)(state)
    except _Break, _Continue:
        raise TemplateError("break and continue are only allowed inside a range") from None
    except RecursionError:
        raise TemplateError("the template builds a value that is nested too deeply") from None
    return "".join(state.output)


def check_template(template: str, functions: Container[str]) -> None:
    """Raises TemplateError if the template is invalid or calls an unknown function, in whichever branch."""
    _compile_template(template)
    actions = (code for kind, code in _TemplateParser.tokenize(template) if kind == "action")
    words = {word for code in actions for word in ExpressionParser(code).list_words()}
    if unknown := sorted(
        each for each in words.difference(_SPECIAL_WORDS, FUNCTIONS) if each not in functions
    ):
        raise TemplateError(f"these template functions are not supported: {', '.join(unknown)}")


def _split_keyword(code: str) -> tuple[str, str]:
    found = _KEYWORD.match(code)
    assert found is not None
    return found[1], found[2]


@memoize(256)
def _compile_template(template: str) -> Step:
    parts = _TemplateParser(template)
    body, end = parts.parse_block()
    if end:
        raise TemplateError(f"unexpected {{{{{end}}}}}")
    return body


class _TemplateParser:
    """Parses a template's literal text and actions into executable steps."""

    def __init__(self, template: str) -> None:
        self._parts = self.tokenize(template)
        self._depth = 0

    @staticmethod
    def tokenize(template: str) -> Iterator[tuple[str, str]]:
        """Yields ``("text", TEXT)`` and ``("action", CODE)``."""
        position = 0
        for found in _ACTION.finditer(template):
            yield "text", template[position : found.start()]
            if _COMMENT.fullmatch(found["code"]) is None:
                yield "action", found["code"].strip()
            position = found.end()
        rest = template[position:]
        if "{{" in rest:
            raise TemplateError("unclosed action")
        yield "text", rest

    def parse_block(self) -> tuple[Step, str]:
        """Parses up to the next ``{{end}}`` or ``{{else}}``, and returns (compiled block, closing tag).

        The closing tag is "end", "else ...", or "" at the end of the template.
        """
        steps: list[Step] = []
        for kind, text in self._parts:
            if kind == "text":
                if text:
                    steps.append(lambda state, text=text: state.write(text))  # type: ignore[misc]  # the default argument captures the loop variable
                continue
            word, rest = _split_keyword(text)
            if word in ("end", "else"):
                return _chain_render_functions(steps), text
            depth = self._depth
            steps.append(self._parse_action(word, rest, text))
            self._depth = depth
        return _chain_render_functions(steps), ""

    def _parse_closed_block(self) -> tuple[Step, str]:
        """Parses a block, and raises TemplateError if it is not closed."""
        self._depth += 1  # each `else` counts as a level, until the whole action ends
        if self._depth > MAX_NESTING:
            raise TemplateError(f"the template is nested too deeply: the limit is {MAX_NESTING} blocks")
        body, end = self.parse_block()
        if not end:
            raise TemplateError("an action has no end")
        return body, end

    def _parse_action(self, word: str, rest: str, text: str) -> Step:
        match word:
            case "if" | "with":
                return self._parse_conditional(rest, is_with=word == "with")
            case "range":
                return self._parse_range(rest)
            case "break":
                return lambda _: _raise_loop_control(_Break())
            case "continue":
                return lambda _: _raise_loop_control(_Continue())
            case "define" | "template" | "block":
                raise TemplateError(f"{word} is not supported")
        names, value = ExpressionParser(text).parse_pipeline()
        if names:
            return value

        return lambda state: state.write(format_like_go(value(state)))

    def _parse_conditional(self, condition: str, *, is_with: bool) -> Step:
        _, value = ExpressionParser(condition).parse_pipeline()
        body, end = self._parse_closed_block()
        otherwise: Step = _chain_render_functions(())
        if end.startswith("else"):
            word, rest = _split_keyword(end.removeprefix("else").strip())
            if word:
                otherwise = self._parse_conditional(rest, is_with=word == "with")
            else:
                otherwise, end = self._parse_closed_block()

        def run(state: TemplateRenderState) -> None:
            with _enter_scope(state, state.dot):
                found = value(state)
                if not found:
                    otherwise(state)
                elif is_with:
                    with _enter_scope(state, found):
                        body(state)
                else:
                    body(state)

        return run

    def _parse_range(self, code: str) -> Step:
        names, value = ExpressionParser(code).parse_pipeline()
        body, end = self._parse_closed_block()
        otherwise: Step = _chain_render_functions(())
        if end == "else":
            otherwise, _ = self._parse_closed_block()

        def run(state: TemplateRenderState) -> None:
            with _enter_scope(state, state.dot) as scope:
                items = list(_iter_range_items(value(state)))
                state.charge_for_value([None] * len(items))
                if not items:
                    otherwise(state)
                for key, item in items:
                    scope.update(zip(names, (key, item) if len(names) > 1 else (item,), strict=False))
                    try:
                        with suppress(_Continue), _enter_scope(state, item):
                            body(state)
                    except _Break:
                        break

        return run


@contextmanager
def _enter_scope(state: TemplateRenderState, dot: Any) -> Iterator[dict[str, Any]]:
    """Enters a scope with its own variables and its own value of ``.``."""
    before, state.dot = state.dot, dot
    state.scopes.append({})
    try:
        yield state.scopes[-1]
    finally:
        state.scopes.pop()
        state.dot = before


def _iter_range_items(value: Any) -> Iterator[tuple[Any, Any]]:
    if isinstance(value, dict):
        yield from sorted(value.items())
    elif isinstance(value, int) and not isinstance(value, bool):
        yield from enumerate(range(min(value, MAX_STEPS)))
    elif value is not None:
        if not isinstance(value, list | tuple):
            raise TemplateError(f"range can't iterate over {format_like_go(value)}")
        yield from enumerate(value)


def _chain_render_functions(steps: Sequence[Step]) -> Step:
    def run(state: TemplateRenderState) -> None:
        if not steps:
            state.enforce_render_step_limit()
        for step in steps:
            state.enforce_render_step_limit()
            step(state)

    return run


def _raise_loop_control(signal: Exception) -> NoReturn:
    raise signal
