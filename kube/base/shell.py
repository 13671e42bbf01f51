"""Parses and writes command lines for the user's shell."""

import re
import shlex
import sys


def split_command(text: str) -> list[str]:
    """Like ``shlex.split``, but on Windows a backslash is part of a path, and escapes nothing. Raises ValueError."""
    lexer = shlex.shlex(text, posix=True)
    lexer.whitespace_split = True
    lexer.commenters = ""
    if sys.platform == "win32":
        lexer.escape = ""
    return list(lexer)


def format_export(name: str, value: str, shell: str) -> str:
    """Returns the command that sets an environment variable. ``shell`` is "sh" or "powershell"."""
    if shell == "sh":
        return f"export {name}={shlex.quote(value)}"
    escaped = re.sub(r'[`"$]', r"`\g<0>", value)
    # PowerShell decodes a program's output with the console's code page, so only ASCII is safe.
    escaped = re.sub(r"[^ -~]", lambda found: f"$([char]::ConvertFromUtf32({ord(found[0])}))", escaped)
    return f'$env:{name} = "{escaped}"'
