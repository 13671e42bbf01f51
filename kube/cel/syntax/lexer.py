"""Splits an expression into tokens."""

import re
from typing import NamedTuple

from kube.cel.errors import CompileIssue


class Token(NamedTuple):
    """A token of a CEL expression. For an operator or a keyword (`true`, `false`, `null`, `in`), `kind` is
    the token's text. Otherwise it is FLOAT, UINT, INT, STRING, BYTES, NAME, QUOTED or EOF.
    """

    kind: str
    text: str
    position: int


_ESCAPE = r"\\(?:[abfnrtv\"'\\?`]|[0-3][0-7][0-7]|[xX][0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|U[0-9a-fA-F]{8})"
_STRING = (
    rf'"""(?:{_ESCAPE}|[^\\])*?"""'
    rf"|'''(?:{_ESCAPE}|[^\\])*?'''"
    rf'|"(?:{_ESCAPE}|[^\\"\n\r])*"'
    rf"|'(?:{_ESCAPE}|[^\\'\n\r])*'"
    r'|[rR]"""(?s:.)*?"""'
    r"|[rR]'''(?s:.)*?'''"
    r'|[rR]"[^"\n\r]*"'
    r"|[rR]'[^'\n\r]*'"
)
_TOKEN = re.compile(
    r"(?P<SPACE>[\t \r\n\f]+|//[^\n]*)"
    r"|(?P<FLOAT>\d+\.\d+(?:[eE][+-]?\d+)?|\d+[eE][+-]?\d+|\.\d+(?:[eE][+-]?\d+)?)"
    r"|(?P<UINT>(?:0x[0-9a-fA-F]+|\d+)[uU])"
    r"|(?P<INT>0x[0-9a-fA-F]+|\d+)"
    rf"|(?P<BYTES>[bB](?:{_STRING}))"
    rf"|(?P<STRING>{_STRING})"
    r"|(?P<NAME>[A-Za-z_][A-Za-z0-9_]*)"
    r"|(?P<QUOTED>`[A-Za-z0-9_.\-/ ]+`)"
    r"|(?P<OPERATOR>[=!<>]=|&&|\|\||[\[\]{}().,\-!?:+*/%<>])",
    re.ASCII,
)
# Matches input that is not a valid token, such as an unterminated string, up to and including the first
# invalid character.
_BROKEN = re.compile(
    rf"(?:'(?:{_ESCAPE}|[^\\'\n\r])*\\?|\"(?:{_ESCAPE}|[^\\\"\n\r])*\\?|`[\w.\-/ ]*|[=&|])?(?s:.)?"
)
_WORDS = {"true", "false", "null", "in"}


def tokenize(source: str) -> tuple[list[Token], list[CompileIssue]]:
    """Returns the tokens, ending with EOF, and an issue for each piece of unrecognized input."""
    tokens: list[Token] = []
    issues: list[CompileIssue] = []
    position = 0
    while position < len(source):
        match = _TOKEN.match(source, position)
        if match is None:
            broken = _BROKEN.match(source, position)
            text = source[position] if broken is None or not broken[0] else broken[0]
            issues.append(CompileIssue(position, f"Syntax error: token recognition error at: '{text}'"))
            position += len(text)
            continue
        kind = match.lastgroup or ""
        if kind != "SPACE":
            text = match[0]
            tokens.append(Token(text if kind == "OPERATOR" or text in _WORDS else kind, text, position))
        position = match.end()
    tokens.append(Token("EOF", "<EOF>", len(source)))
    return tokens, issues
