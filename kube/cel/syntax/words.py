"""The reserved words, which expressions can't use as names."""

from typing import Final

RESERVED: Final = frozenset(
    (
        *("as", "break", "const", "continue", "else", "for", "function", "if", "import", "let", "loop"),
        *("namespace", "package", "return", "var", "void", "while"),
    )
)
"""Words that are reserved for future use."""

RESERVED_AND_KEYWORDS: Final = RESERVED | {"true", "false", "null", "in"}
"""All reserved words and keywords."""
