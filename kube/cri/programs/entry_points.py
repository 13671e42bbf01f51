"""What a rule contributes to a container's process on every kind of node: its entry point and its variables."""

import os
import re
import shutil
import site
import sys
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from kube.base.process.interpreter import require_python
from kube.cri.interface import ContainerConfig, RuntimeServiceError
from kube.cri.programs.control import DEFAULT_PORT_VARIABLE, INTERFACE_VARIABLE
from kube.cri.programs.official_images import select_rule_variables
from kube.cri.programs.rules import ImageRule

_INHERITED: Final = (
    *("PATH", "LD_LIBRARY_PATH", "PYTHONPATH", "PYTHONHOME", "LANG", "LC_ALL", "LC_CTYPE"),
    *(("SYSTEMROOT", "SYSTEMDRIVE", "COMSPEC", "PATHEXT", "TEMP", "TMP") if os.name == "nt" else ()),
)
"""Other environment variables of this process may hold credentials."""
_SCRIPTS_DIR_NAME: Final = "Scripts" if os.name == "nt" else "bin"
_REFERENCE_PATTERN: Final = re.compile(r"\$\((\w+)\)")
POD_PORT_PATTERN: Final = re.compile(r"POD_PORT_([0-9]{1,5})")
BOOTSTRAP_SCRIPT: Final = str(Path(__file__).parents[2] / "sdk" / "programs" / "bootstrap.py")
"""Runs ``module:name`` in the pod's process."""
IMPORT_PATH_VARIABLE: Final = "KUBE_PROGRAM_IMPORT_PATH"
"""Holds the cache tag of the cluster's Python, such as ``cpython-313``, and then its import path."""
_NOEXEC_ADVICE: Final = (
    "Its files are on a file system that is mounted with noexec. Start a script through its interpreter, as in "
    "sh FILE, or move the volumes with $TMPDIR or a data directory. Secrets always stay in /dev/shm."
)
_SERVICE_VARIABLE_PATTERN: Final = re.compile(r"(?!KUBERNETES_SERVICE_)\w+_SERVICE_(?:HOST|PORT\w*)")


def get_python(rule: ImageRule) -> str:
    if not rule.venv:
        return sys.executable
    return str(Path(rule.venv, _SCRIPTS_DIR_NAME, "python.exe" if os.name == "nt" else "python"))


def build_entry_point(rule: ImageRule) -> list[str]:
    if not rule.app:
        return rule.argv
    return [get_python(rule) if rule.venv else require_python(), BOOTSTRAP_SCRIPT, rule.app]


def select_variables(host: Mapping[str, str], names: Iterable[str]) -> dict[str, str]:
    return {name: host[name] for name in names if name in host}


def select_arguments(rule: ImageRule, container: ContainerConfig) -> tuple[str, ...]:
    """Returns what follows the rule's command, which replaces the first word of the pod's, or its own repetition."""
    names = [Path(each).name for each in rule.argv]
    is_repeated = names and names == [Path(each).name for each in container.command[: len(names)]]
    return *container.command[len(names) if is_repeated else 1 :], *container.args


def build_base_environment(rule: ImageRule, host: Mapping[str, str]) -> dict[str, str]:
    """Returns the environment variables that the pod's own are added to."""
    variables = select_variables(host, (*_INHERITED, *rule.inherit_environment))
    venv = rule.venv
    if rule.host_image:
        # Prefer the user's active virtualenv. This process may run in a private one that pipx created.
        venv = venv or host.get("VIRTUAL_ENV") or (sys.prefix if sys.prefix != sys.base_prefix else "")
    if not venv:
        variables["PYTHONUSERBASE"] = site.getuserbase()  # the pod has another HOME
    if venv:
        variables["VIRTUAL_ENV"] = venv
    if venv or rule.host_image:
        first = Path(venv, _SCRIPTS_DIR_NAME) if venv else Path(sys.executable).parent
        others = variables.get("PATH", os.defpath).split(os.pathsep)
        variables["PATH"] = os.pathsep.join(dict.fromkeys((str(first), *others)))
    if rule.app or rule.host_image:
        variables.setdefault("PYTHONUNBUFFERED", "1")
    if os.name == "nt":  # logs are UTF-8, but Python would write to a pipe in the system's code page
        variables.setdefault("PYTHONIOENCODING", "utf-8")
    return variables


def build_import_path_variable() -> dict[str, str]:
    paths = [str(Path(each).absolute()) for each in (*sys.path, str(Path(__file__).parents[3]))]
    return {IMPORT_PATH_VARIABLE: os.pathsep.join((str(sys.implementation.cache_tag), *paths))}


def build_rule_environment(
    rule: ImageRule,
    container: ContainerConfig,
    variables: Mapping[str, str],
    port: Callable[[int], int] = int,
) -> dict[str, str]:
    """Returns the variables that override the pod's ``variables``."""
    of_rule = select_rule_variables(rule.environment, dict(container.envs))
    own = {name: expand_references(value, variables, port) for name, value in of_rule.items()}
    if rule.app:
        own |= build_import_path_variable()
    if rule.interface != "auto":
        own[INTERFACE_VARIABLE] = rule.interface
    if (rule.app or rule.host_image) and container.ports:
        own[DEFAULT_PORT_VARIABLE] = str(container.ports[0][1])
    return own


def list_references(rule: ImageRule) -> set[str]:
    return {
        name for text in (*rule.environment.values(), *rule.argv) for name in _REFERENCE_PATTERN.findall(text)
    }


def check_references(rule: ImageRule, variables: Mapping[str, str]) -> None:
    """Raises RuntimeServiceError if the rule needs a Service that is missing. The kubelet then tries again later."""
    for name in sorted(list_references(rule) - variables.keys()):
        if _SERVICE_VARIABLE_PATTERN.fullmatch(name):
            raise RuntimeServiceError(
                f"the rule for {rule.image} uses $({name}), but the pod has no such variable: "
                "create that Service with a cluster IP, and leave enableServiceLinks on",
                "CreateContainerConfigError",
            )


def adapt_to_container(rule: ImageRule, container: ContainerConfig) -> tuple[list[str], dict[str, str]]:
    """Returns the entry point and the overriding variables on a real node. Raises RuntimeServiceError."""
    variables = dict(container.envs) | {"POD_HOST": "0.0.0.0"}
    check_references(rule, variables)
    words = build_entry_point(rule)
    words[1:] = [expand_references(each, variables) for each in words[1:]]
    return words, build_rule_environment(rule, container, variables)


def expand_references(text: str, variables: Mapping[str, str], port: Callable[[int], int] = int) -> str:
    """Replaces each ``$(NAME)`` in a rule's text. Unknown names stay, because they may be meant for a shell."""

    def replace(found: re.Match[str]) -> str:
        if number := POD_PORT_PATTERN.fullmatch(found[1]):
            return str(port(int(number[1])))
        return variables.get(found[1], found[0])

    return _REFERENCE_PATTERN.sub(replace, text)


def find_executable(
    name: str, variables: Mapping[str, str], directory: str, locate: Callable[[str], str] = str
) -> str:
    """Returns the path of a program, as a shell in ``directory`` would find it. ``locate`` returns the host's path
    for one in a mount. Raises RuntimeServiceError.
    """
    wanted = name if Path(name).name == name else str(Path(directory, name).absolute())
    for folder in variables.get("PATH", "").split(os.pathsep):
        path = str(Path(folder, wanted).absolute())
        if shutil.which(locate(path)):
            if locate(path) != path:
                return path
            break
    found = shutil.which(wanted, path=variables.get("PATH"))
    if found is None:
        if _is_on_noexec_mount(locate(wanted)):
            raise RuntimeServiceError(f'the program "{name}" can\'t run. {_NOEXEC_ADVICE}')
        if Path(wanted).is_absolute() and Path(locate(wanted)).is_file():
            raise RuntimeServiceError(f'the program "{name}" is not executable: run chmod +x on it')
        raise RuntimeServiceError(
            f'the program "{name}" is not found on the host: install it, or give the rule its path or its venv'
        )
    return str(Path(found).absolute())


def _is_on_noexec_mount(path: str) -> bool:
    if sys.platform == "linux":
        with suppress(OSError, ValueError):
            return bool(os.statvfs(path).f_flag & os.ST_NOEXEC)
    return False
