"""A script that runs pgrep, pkill, pidof or killall for only the processes of a container.

Its arguments are the cluster's import path, a pattern for the containers whose processes count, the tool's name,
and the tool's own arguments. It refuses the options that it can't restrict.
"""

import os
import re
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final, NoReturn

lazy import psutil

lazy from kube.cri.programs.processes import launcher, members

_REFUSED_EXIT_CODE: Final = 3
_INVERSE_PATTERN: Final = re.compile(r"-[a-z]*v[a-z]*|--inv\w*")
_FORMAT_OPTION_PATTERN: Final = re.compile(r"-[aceflx]+")


def main() -> None:
    import_path, containers, tool, *arguments = sys.argv[1:]
    sys.path += import_path.split(os.pathsep)
    # Without the variable, an original that is another cluster's wrapper refuses instead of calling this one.
    folder = Path(os.environ.pop(launcher.TOOLS_VARIABLE))
    marks = [int(each.read_text() or -1) for each in folder.parent.glob(f"{containers}/mark")]
    pids = {pid for each in members.find_members(marks).values() for pid in each} - {os.getpid()}
    original = str(folder / "originals" / tool)
    if tool in ("pgrep", "pkill"):
        _run_pgrep(original, arguments, pids)
    elif tool == "pidof":
        _run_pidof(original, arguments, pids)
    elif tool == "killall":
        _run_killall(arguments, pids)
    _refuse(tool)


def _refuse(command: str) -> NoReturn:
    sys.stderr.write(
        f"{command} can't be restricted to the pod's processes on a simulated node: use --runtime process\n"
    )
    sys.exit(_REFUSED_EXIT_CODE)


def _parse_signal(word: str) -> int | None:
    name = f"SIG{word.upper().removeprefix('SIG')}"
    return int(word) if word.isdecimal() else signal.Signals.__members__.get(name)


def _run_pgrep(original: str, arguments: list[str], pids: set[int]) -> NoReturn:
    """A container's process groups have no other members, so they serve as a further criterion."""
    tool = Path(original).name
    if inverse := next(filter(_INVERSE_PATTERN.fullmatch, arguments), ""):
        _refuse(f"{tool} {inverse}")
    groups = {os.getpgid(0)}
    for pid in pids:
        with suppress(OSError):
            groups.add(os.getpgid(pid))
    # BSD's pkill takes a signal only as its first argument.
    first = [each for each in arguments[:1] if each[:1] == "-" and _parse_signal(each[1:]) is not None]
    others = arguments[len(first) :]
    if not all(map(_FORMAT_OPTION_PATTERN.fullmatch, others)):  # without any criterion, it must still fail
        others = ["-g", ",".join(map(str, groups)), *others]
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.execv(original, [tool, *first, *others])  # noqa: S606  # the pod has called this program


def _run_pidof(original: str, arguments: list[str], pids: set[int]) -> NoReturn:
    flags = ""
    others = []
    for word in arguments:
        if re.fullmatch(r"-[sqx]+", word):
            flags += word
        elif word.startswith("-") and not word.startswith("-o"):
            _refuse(f"pidof {word}")
        else:
            others.append(word.replace("%PPID", str(os.getppid())))
    command = [original, *(["-x"] if "x" in flags else []), *others]
    output = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout  # noqa: S603  # the pod has called this program
    found = [each for each in output.split() if int(each) in pids]
    if found and "q" not in flags:
        sys.stdout.write(f"{found[0] if 's' in flags else ' '.join(found)}\n")
    sys.exit(0 if found else 1)


def _run_killall(arguments: list[str], pids: set[int]) -> NoReturn:
    number: int = signal.SIGTERM
    names, flags = [], set()
    words = iter(arguments)
    for word in words:
        if not word.startswith("-"):
            names.append(Path(word).name)
        elif word in ("-q", "--quiet", "-w", "--wait"):
            flags.add(word.lstrip("-")[0])
        elif (parsed := _parse_signal(next(words, "") if word in ("-s", "--signal") else word[1:])) is None:
            _refuse(f"killall {word}")
        else:
            number = parsed
    signalled: dict[psutil.Process, str] = {}
    for pid in pids:
        with suppress(psutil.Error):
            process = psutil.Process(pid)
            if (name := process.name()) in names:
                process.send_signal(number)
                signalled[process] = name
    missing = [each for each in names if each not in signalled.values()]
    if "q" not in flags:
        sys.stderr.writelines(f"{each}: no process found\n" for each in missing)
    if "w" in flags:
        psutil.wait_procs(signalled)
    sys.exit(1 if missing or not names else 0)


if __name__ == "__main__":
    main()
