"""Parses the ``--token-auth-file`` format: lines of ``token,user,uid,"group1,group2"``. Does no I/O.

Follows k8s.io/apiserver/pkg/authentication/token/tokenfile, and also accepts CSV as exported by spreadsheets.
Error messages never contain a token.
"""

import csv
import io
from typing import Final, NamedTuple

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.config_files import ConfigFileError, decode_config_text, format_with_location

_COLUMNS: Final = ("token", "user", "uid")


class TokenFile(NamedTuple):
    users: dict[str, UserInfo]
    """Maps each token to its user."""
    warnings: tuple[str, ...]


def parse_token_file(data: bytes, source: str) -> TokenFile:
    """Parses a static token file in CSV format. Raises ConfigFileError."""
    users, warnings = dict[str, UserInfo](), list[str]()
    for line, row in _read_csv_rows(decode_config_text(data, source), source):
        if len(row) < len(_COLUMNS):
            why = f"a line must have at least 3 columns (token, user name, user uid), found {len(row)}"
            raise ConfigFileError(source, line, _COLUMNS[len(row)], why)
        token, name, uid, *rest = row
        if not token or not name:
            doubts = [("user" if token else "token", "the value is empty, so the line is ignored")]
        elif token.casefold() == "token" and not users and uid.casefold().endswith("id"):
            doubts = [("", "this is a header row, so the line is ignored")]
        else:
            doubts = _token_file_line_warnings(row, is_repeated=token in users)
            groups = [group.strip() for group in rest[0].split(",")] if rest else []
            users[token] = UserInfo(username=name, uid=uid, groups=tuple(filter(None, groups)))
        warnings += [format_with_location(source, line, *doubt) for doubt in doubts]
    if not users:
        warnings.append(format_with_location(source, 0, "", "the file has no tokens"))
    return TokenFile(users, tuple(warnings))


def _token_file_line_warnings(row: list[str], *, is_repeated: bool) -> list[tuple[str, str]]:
    """Returns (column, warning) pairs for likely mistakes in a valid line."""
    checks = (
        (is_repeated, "token", "this line overrides an earlier line with the same token"),
        (
            row[0].startswith("#"),
            "token",
            "# does not start a comment here: delete the line to revoke the token",
        ),
        (any(row[4:]), "groups", 'only the first group is used: quote the list, as in "dev,ops"'),
    )
    return [(column, why) for applies, column, why in checks if applies]


def _read_csv_rows(text: str, source: str) -> list[tuple[int, list[str]]]:
    """Returns the CSV rows with their line numbers, skipping blank lines and comments. The separator is a
    comma, unless a semicolon or a tab splits every row into enough columns.
    """
    for separator in ";\t,":
        reader = csv.reader(io.StringIO(text), delimiter=separator, skipinitialspace=True)
        try:
            rows = [(reader.line_num, [cell.strip() for cell in row]) for row in reader]
        except csv.Error as error:
            raise ConfigFileError(source, reader.line_num, "", str(error)) from None
        rows = [(line, row) for line, row in rows if any(row) and not _is_comment(row)]
        if rows and all(len(row) >= len(_COLUMNS) for _, row in rows):
            break
    for line, row in rows:
        if any("\n" in cell for cell in row):
            first = line - sum(cell.count("\n") for cell in row)
            raise ConfigFileError(source, first, "", "a quotation mark is not closed on this line")
    return rows


def _is_comment(row: list[str]) -> bool:
    """Returns whether the row is a comment or Excel's `sep=` line."""
    return row[0].startswith(("#", "sep=")) and len(row) < len(_COLUMNS)
