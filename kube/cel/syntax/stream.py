"""A token stream with syntax error recovery.

Like cel-go's ANTLR parser, it skips an unexpected token or assumes a missing bracket if parsing can then
continue, so that one error doesn't hide the next.
"""

from collections.abc import Collection
from typing import Final

from kube.cel.errors import CompileIssue
from kube.cel.syntax.lexer import Token

_TOKENS: Final = (
    *"[]{}().,-!?",
    "true",
    "false",
    "null",
    "NUM_FLOAT",
    "NUM_INT",
    "NUM_UINT",
    "STRING",
    "BYTES",
    "IDENTIFIER",
    "ESC_IDENTIFIER",
)
"""The tokens that "expecting ..." messages can list, in the order in which they appear there."""
_EXPRESSION_START_TOKENS: Final = frozenset(("[", "{", "(", ".", "-", "!", *_TOKENS[11:-1]))
_TOKENS_AFTER_BRACKET: Final = frozenset(
    ("EOF", ")", "]", "}", "?", ":", "||", "&&", "in", *"<>+-*/%", "<=", ">=", "==", "!=")
)
"""The tokens that can follow a closing bracket. They are used to detect that a bracket is missing."""


def format_expected_tokens(*more: str, start: Collection[str] = _EXPRESSION_START_TOKENS) -> str:
    """Formats the expected tokens for an error message: the tokens that can start an expression, plus `more`."""
    shown = [
        token if token.isupper() else f"'{token}'" for token in _TOKENS if token in start or token in more
    ]
    return f"{{{', '.join(shown)}}}"


class ParseAborted(Exception):  # noqa: N818 - the issue has already been reported
    """The parser can't recover from this error."""


class TokenStream:
    def __init__(self, tokens: list[Token], issues: list[CompileIssue]) -> None:
        self.tokens = tokens
        self.issues = issues
        self.index = 0
        self.token = tokens[0]

    def advance(self) -> Token:
        token = self.token
        if token.kind != "EOF":
            self.index += 1
            self.token = self.tokens[self.index]
        return token

    def peek_next_kind(self) -> str:
        """Returns the kind of the token after the current one."""
        return "EOF" if self.token.kind == "EOF" else self.tokens[self.index + 1].kind

    def consume_if_kind(self, kind: str) -> bool:
        if self.token.kind != kind:
            return False
        self.advance()
        return True

    def report_error(self, message: str) -> None:
        self.issues.append(CompileIssue(self.token.position, f"Syntax error: {message}"))

    def report_and_abort_parse(self, message: str) -> ParseAborted:
        self.report_error(message)
        return ParseAborted()

    def skip_unexpected_token(self, expected: str, kinds: Collection[str]) -> None:
        """Reports the current token as unexpected. Skips it if the next token is one of ``kinds``, and
        otherwise raises ParseAborted.
        """
        if self.token.kind == "EOF" or self.peek_next_kind() not in kinds:
            raise self.report_and_abort_parse(f"mismatched input '{self.token.text}' expecting {expected}")
        self.report_error(f"extraneous input '{self.token.text}' expecting {expected}")
        self.advance()

    def expect_colon(self) -> int:
        """Consumes a colon and returns its position."""
        position = self.token.position
        if not self.consume_if_kind(":"):
            raise self.report_and_abort_parse(f"mismatched input '{self.token.text}' expecting ':'")
        return position

    def expect_closing_bracket(self, kind: str) -> None:
        """Consumes the closing bracket, or reports that it is missing and continues."""
        if self.consume_if_kind(kind):
            return
        if self.token.kind in _TOKENS_AFTER_BRACKET and self.peek_next_kind() != kind:
            self.report_error(f"missing '{kind}' at '{self.token.text}'")
        else:
            self.skip_unexpected_token(f"'{kind}'", (kind,))
            self.advance()

    def accept_separator(self, kind: str) -> bool:
        """Consumes a comma and returns True if another element follows. A trailing comma is not consumed."""
        if self.token.kind != "," or self.peek_next_kind() in (kind, "EOF"):
            return False
        self.advance()
        return True

    def expect_list_end(self, kind: str) -> None:
        """Consumes an optional trailing comma and the closing bracket of a list of elements."""
        if self.consume_if_kind(","):
            self.expect_closing_bracket(kind)
        elif not self.consume_if_kind(kind):
            self.skip_unexpected_token(f"{{'{kind}', ','}}", (kind,))
            self.advance()
