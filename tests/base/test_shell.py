import os
import subprocess

from kube.base.shell import format_export, split_command
from tests.platforms import needs


def test_quotes_group_words_and_a_hash_starts_no_comment():
    assert split_command("""run "a b" 'c d' #e""") == ["run", "a b", "c d", "#e"]


def test_a_backslash_escapes_except_on_windows():
    expected = (
        [r"C:\bin\run", "\\\\host\\my files\\\\"] if os.name == "nt" else ["C:binrun", "\\host\\my files\\"]
    )
    assert split_command(r'C:\bin\run "\\host\my files\\"') == expected


def test_powershell_gets_ascii_in_which_it_expands_nothing():
    assert (
        format_export("A", 'C:\\Zoë\\$x`"', "powershell")
        == r'$env:A = "C:\Zo$([char]::ConvertFromUtf32(235))\`$x```""'
    )


@needs.shell
def test_sh_reads_the_value_back():
    value = "it's $HOME `pwd`"
    assert (
        subprocess.check_output(["sh", "-c", f"{format_export('A', value, 'sh')}; printenv A"], text=True)
        == f"{value}\n"
    )
