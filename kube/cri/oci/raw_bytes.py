"""Passes non-UTF-8 environment variables and arguments, such as values from Secrets, to a container process.
Does no I/O.

The OCI spec is JSON, which can't hold non-UTF-8 bytes. They are therefore encoded, and a shell in the
container decodes them before it execs the real command. In Python, these bytes are surrogate escapes, as in
``os.environ``.
"""

import re
import shlex
from collections.abc import Mapping
from typing import Any, Final

SHELL: Final = "/bin/sh"
_SCRIPT_ENV_VAR: Final = "KUBE_RAW_BYTES"
"""The environment variable that holds the shell script. The script is not passed as an argument, because
other users on the host can read arguments.
"""
_NON_UTF8_BYTE_PATTERN: Final = re.compile("[\udc80-\udcff]")
_NEEDS_ESCAPING_PATTERN: Final = re.compile("[\udc80-\udcff%\\\\]")
_SHELL_ASSIGNMENT_PATTERN: Final = re.compile("[A-Za-z_][A-Za-z0-9_]*=")


def wrap_in_shell_for_non_utf8_bytes(process: Mapping[str, Any]) -> Mapping[str, Any]:
    """Wraps an OCI process spec in a shell command. The shell restores the non-UTF-8 bytes in the arguments
    and the environment.
    """
    # A shell might drop a variable with a name like ``a.b``, so don't wrap such a spec.
    if not all(_SHELL_ASSIGNMENT_PATTERN.match(each) for each in process["env"]):
        return process
    exports = "".join(
        f"export {shlex.quote(each)}; " for each in process["env"] if _NON_UTF8_BYTE_PATTERN.search(each)
    )
    script = f"unset {_SCRIPT_ENV_VAR}; {exports}exec {shlex.join(process['args'])}"
    escaped = _NEEDS_ESCAPING_PATTERN.sub(lambda found: f"\\{ord(found[0]) & 0xFF:03o}", script)
    return {
        **process,
        "args": [SHELL, "-c", f'eval "$(printf "${_SCRIPT_ENV_VAR}")"'],
        "env": [
            *(each for each in process["env"] if not _NON_UTF8_BYTE_PATTERN.search(each)),
            f"{_SCRIPT_ENV_VAR}={escaped}",
        ],
    }
