"""A token file is read as people save it, and no message shows a token."""

import pytest

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.config_files import ConfigFileError
from kube.apiserver.authentication.token_file import parse_token_file

TEXT = 's3cret,zoë,7,"dev,ops"\nother,joe,8\n'
USERS = {
    "s3cret": UserInfo(username="zoë", uid="7", groups=("dev", "ops")),
    "other": UserInfo(username="joe", uid="8"),
}


@pytest.mark.parametrize(
    "data",
    [
        TEXT.encode("utf-8-sig"),
        TEXT.replace("\n", "\r\n").encode("utf-16"),
        f"\n# the team\n{TEXT}\n,,,\n \n".encode(),
        TEXT.replace(",", ", ").encode(),
        "sep=;\ns3cret;zoë;7;dev,ops\nother;joe;8;\n".encode(),
        "s3cret\tzoë\t7\tdev,ops\rother\tjoe\t8".encode(),
    ],
)
def test_formatting_variants_of_the_file_are_equivalent(data: bytes) -> None:
    assert parse_token_file(data, "t.csv") == (USERS, ())


@pytest.mark.parametrize(
    ("data", "warning"),
    [
        (f"Our people,,,\n{TEXT}".encode(), "1: user: the value is empty, so the line is ignored"),
        (f"{TEXT},ann,9\n".encode(), "3: token: the value is empty, so the line is ignored"),
        (f"Token,User,UID,Groups\n{TEXT}".encode(), "1: this is a header row, so the line is ignored"),
        (
            f"other,ann,9\n{TEXT}".encode(),
            "3: token: this line overrides an earlier line with the same token",
        ),
        (
            TEXT.replace('"\n', '",qa\n').encode(),
            '1: groups: only the first group is used: quote the list, as in "dev,ops"',
        ),
    ],
)
def test_what_is_left_out_or_guessed_is_reported(data: bytes, warning: str) -> None:
    assert parse_token_file(data, "t.csv") == (USERS, (f"t.csv:{warning}",))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (f"{TEXT}\ns3cret,ann\n", "t.csv:4: uid: a line must have at least 3 columns"),
        ('s3cret,ann,1,"dev\nother,joe,8,"ops"\n', "t.csv:1: a quotation mark is not closed"),
    ],
)
def test_a_mistake_is_located(text: str, message: str) -> None:
    with pytest.raises(ConfigFileError) as error:
        parse_token_file(text.encode(), "t.csv")
    assert str(error.value).startswith(message)
    assert "s3cret" not in str(error.value)


def test_a_token_that_is_commented_out_is_still_valid_as_in_kubernetes() -> None:
    users, (warning,) = parse_token_file(b"#s3cret,joe,8\n", "t.csv")
    assert list(users) == ["#s3cret"]
    assert "# does not start a comment here" in warning
