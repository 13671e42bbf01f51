"""Variables and arguments that are not UTF-8."""

import os
import subprocess
import sys

import pytest

from kube.cri.oci.raw_bytes import wrap_in_shell_for_non_utf8_bytes

ALL = bytes(range(1, 256)) + b" '\"$(false) %s \\n \xc3\xa9\n\n"


@pytest.mark.skipif(sys.platform == "win32", reason="it needs a shell")
def test_a_shell_restores_every_byte():
    text = ALL.decode("utf-8", "surrogateescape")
    command = ["/bin/sh", "-c", 'printf %s "$KEY|$0|$PLAIN|$KUBE_RAW_BYTES"', text]
    process = wrap_in_shell_for_non_utf8_bytes(
        {"args": command, "env": [f"KEY={text}", "PLAIN=é", f"PATH={os.defpath}"]}
    )
    arguments = [each.encode() for each in process["args"]]  # which fails for surrogates
    variables = dict(each.encode().split(b"=", 1) for each in process["env"])
    output = subprocess.run(arguments, env=variables, capture_output=True, check=True).stdout
    assert output == b"|".join([ALL, ALL, "é".encode(), b""])


def test_no_shell_gets_a_variable_that_it_may_drop():
    process = {"args": ["true"], "env": ["KEY=\udcff", "discovery.type=single-node"]}
    assert wrap_in_shell_for_non_utf8_bytes(process) == process
