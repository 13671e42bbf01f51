"""`kube bench`: runs each benchmark in a fresh process, prints its table, and writes its files."""

import ast
import json
import os
import shutil
import signal
import subprocess
import sys
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click
import msgspec

from benchmarks import compare, page
from benchmarks.harness import STOP_SIGNALS, Parser, common_options
from benchmarks.processes import directory
from benchmarks.results import Result, Row, as_markdown, as_text
from kube.cli.errors import CommandError, warn

FOLDER = Path(__file__).parent
TURNS = 5
FORMER = {"scheduler_perf/scheduling_basic": ["scheduler_perf", "SchedulingBasic"]}
"""Maps benchmark names of earlier releases to the current arguments."""
USAGE = """Usage: kube bench NAME [OPTIONS]
       kube bench compare BEFORE.json AFTER.json
       kube bench --list

  Run a benchmark, or a whole group such as store. It prints a table, and
  writes JSON and an HTML report to benchmarks/results in the working directory.
  kube bench NAME --help shows its options and its method.

Benchmarks:"""


def main(arguments: list[str]) -> None:
    own, program = split_program(arguments)
    options, rest = common_options().parse_known_args(own)
    known = sources()
    if "--list" in rest or (not rest and options.output == "json"):
        click.echo(json.dumps(list(known)) if options.output == "json" else "\n".join(known))
    elif not rest or rest[0] in {"-h", "--help"}:
        click.echo(f"{USAGE}\n{titles(known)}")
    elif rest[0] == "compare":
        compare_files(rest[1:], options)
    else:
        name, *own = FORMER.get(rest[0], rest[:1]) + rest[1:]
        name = name.rstrip("/")
        chosen = {each: text for each, text in known.items() if each == name or each.startswith(f"{name}/")}
        if not chosen:
            raise click.UsageError(f"there is no benchmark {name}; choose from: {', '.join(known)}")
        if len(chosen) > 1 and {"-h", "--help"} & set(own):
            click.echo(f"{USAGE}\n{titles(chosen)}")
        elif len(chosen) > 1 and (own or program):
            raise click.UsageError(
                f"{name} means several benchmarks, and only one can take arguments; choose from: {', '.join(chosen)}"
            )
        else:
            run(name, list(chosen), own + program, options)


def split_program(arguments: list[str]) -> tuple[list[str], list[str]]:
    """From ``--`` on, the arguments are the command line of the user's program."""
    end = arguments.index("--") if "--" in arguments else len(arguments)
    return arguments[:end], arguments[end:]


def sources() -> dict[str, str]:
    """Maps each benchmark's name to its source. Importing them all would take seconds, and some need extra packages."""
    paths = [*FOLDER.glob("*.py"), *sorted(FOLDER.glob("*/*.py"))]
    texts = {path.relative_to(FOLDER).with_suffix("").as_posix(): path.read_text("utf-8") for path in paths}
    return {name: text for name, text in texts.items() if "\nDESCRIPTION" in text}


def titles(known: dict[str, str]) -> str:
    width = max(map(len, known))
    return "\n".join(
        f"  {name:{width}}  {(ast.get_docstring(ast.parse(text)) or '').splitlines()[0]}"
        for name, text in known.items()
    )


def run(title: str, names: list[str], arguments: list[str], options: Namespace) -> None:
    """The report is rewritten after each benchmark, so that a later failure loses nothing."""
    if options.turns and not options.against:
        raise click.UsageError("--turns can only be used with --against")
    other = options.against and python_of(options.against)
    if {"-h", "--help"} & set(split_program(arguments)[0]):
        measure(sys.executable, names[0], ["--help"])
    check_folder(options.results)
    shown = []
    for name in names:
        if other:
            before, after = by_turns(other, name, arguments, options.turns or TURNS)
            save(options.results, f"{name}-before.json", encoded(before))
            shown.append(compare.compare(before, after))
        else:
            after = measure(sys.executable, name, arguments)
            shown.append(after)
        show(shown[-1], options.output)
        written = [
            save(options.results, f"{name}.json", encoded(after)),
            save(options.results, f"{title}.html", page.page(title, shown)),
        ]
        if after.summary and not other:
            written.append(save(options.results, f"{name}.md", as_markdown(after.summary)))
            written.append(save(options.results, f"{name}.svg", page.plot(after)))
        click.echo(f"Wrote {', '.join(map(str, written))}", err=True)


def compare_files(arguments: list[str], options: Namespace) -> None:
    parser = Parser(prog="kube bench compare", description=compare.__doc__, epilog=compare.METHOD)
    parser.add_argument("before", type=Path, metavar="BEFORE.json", help="the result of a benchmark")
    parser.add_argument("after", type=Path, metavar="AFTER.json", help="a later result of the same benchmark")
    parser.add_argument(
        "--results", metavar="DIR", help="the directory for the HTML report [benchmarks/results]"
    )
    parser.add_argument("-o", "--output", choices=("text", "json"), help="what to print [text]")
    files = parser.parse_args(arguments)
    if options.against or options.turns:
        parser.error(
            "--against and --turns belong to a benchmark, as in: kube bench store/puts --against DIR"
        )
    result = compare.compare(compare.read(files.before), compare.read(files.after))
    show(result, options.output)
    click.echo(f"Wrote {save(options.results, 'compare.html', page.page('compare', [result]))}", err=True)


def python_of(folder: Path) -> str:
    """Returns the interpreter of a virtual environment or checkout. Raises UsageError."""
    for place in (".venv/bin", "bin", ".venv/Scripts", "Scripts"):
        if found := shutil.which("python", path=folder.absolute() / place):
            return found
    raise click.UsageError(
        f"{folder} is neither a virtual environment nor a checkout with a .venv (make install)"
    )


def measure(python: str, name: str, arguments: list[str]) -> Result:
    """Run a benchmark with the interpreter ``python``. Exits if the benchmark produces no result."""
    with directory() as folder:
        root = FOLDER.parent
        if (
            python != sys.executable
        ):  # in a checkout, the sibling directory `kube` would shadow that interpreter's package
            root = shutil.copytree(
                FOLDER, folder / "benchmarks", ignore=shutil.ignore_patterns("results")
            ).parent
        path = os.pathsep.join(filter(None, [str(root), os.environ.get("PYTHONPATH")]))
        environment = os.environ | {"PYTHONPATH": path, "PYTHONSAFEPATH": "1"}
        command = [python, "-m", "benchmarks.worker", str(folder / "result"), name, *arguments]
        output = None if arguments == ["--help"] else sys.stderr
        with subprocess.Popen(command, env=environment, stdout=output) as worker, passing_signals_to(worker):
            code = worker.wait()
        if code < 0:
            raise CommandError(f"{name} was ended by {signal.Signals(-code).name}")
        if code or not (folder / "result").exists():
            sys.exit(code)
        return msgspec.json.decode((folder / "result").read_bytes(), type=Result)


@contextmanager
def passing_signals_to(worker: subprocess.Popen[bytes]) -> Iterator[None]:
    """The worker has servers and namespaces to remove, so this process waits for it even after Ctrl-C."""
    # On Windows, terminate() would kill the worker, which gets Ctrl-C from the console anyway.
    handler = (lambda *_: None) if os.name == "nt" else (lambda *_: worker.terminate())
    handlers = {each: signal.signal(each, handler) for each in STOP_SIGNALS}
    try:
        yield
    finally:
        for number, earlier in handlers.items():
            signal.signal(number, earlier)


def by_turns(other: str, name: str, arguments: list[str], turns: int) -> tuple[Result, Result]:
    """Returns the results of the other interpreter and of this one. The median of each run is one sample."""
    pythons = (other, sys.executable)
    runs: tuple[list[Result], list[Result]] = ([], [])
    for number in range(turns):
        for side in (1, 0) if number % 2 else (0, 1):
            click.echo(f"Turn {number + 1} of {turns}: {pythons[side]}", err=True)
            began = sum(os.times()[2:4])
            runs[side].append(measure(pythons[side], name, arguments))
            used = sum(os.times()[2:4]) - began
            runs[side][-1].rows.append(
                Row("processor time of the whole run", "s", [used], chart="The whole run")
            )
    return compare.merged(runs[0]), compare.merged(runs[1])


def show(result: Result, output: str) -> None:
    click.echo(encoded(result) if output == "json" else as_text(result.table()))
    warn(result.notes)


def encoded(result: Result) -> str:
    return msgspec.json.format(msgspec.json.encode(result), indent=1).decode()


def check_folder(folder: Path) -> None:
    """Check that results can be written, before the benchmark runs. Raises CommandError."""
    there = next(each for each in (folder, *folder.parents) if os.path.lexists(each))
    if not there.is_dir() or not os.access(there, os.W_OK):
        raise CommandError(f"{there} is not a folder that you can write to; choose another with --results")


def save(folder: Path, name: str, content: str) -> Path:
    """Raises CommandError."""
    path = folder / name.replace("/", "-")
    try:
        folder.mkdir(parents=True, exist_ok=True)
        path.write_text(content, encoding="utf-8")
    except OSError as error:
        raise CommandError(
            f"cannot write {path}: {error.strerror}; choose another folder with --results"
        ) from None
    return path
