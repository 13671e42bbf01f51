"""Writes the reference page of the Python API from the source of the public names."""

import ast
import inspect
import re
import subprocess
import sys
from collections.abc import Iterator
from functools import cache
from importlib import import_module
from itertools import pairwise
from pathlib import Path
from textwrap import fill, indent

PUBLIC = ("kube", "kube.testing", "kube.simulation", "kube.scheduler", "kube.actors", "kube.store")
API_TYPES = re.compile(r"kube\.api\.types\.\w+|kube\.apimachinery\.meta\.v1")
INTERNAL = {
    "Cluster": {"component_transport", "node_parts", "reader"},
    "ActorSystem": {"retire", "root_failed"},
    "BlockingClient": {"__init__"},
    "Context": {"__init__", "close"},
    "Dashboard": {"handle"},
    "Informer": {"empty", "fell_behind", "ignore", "listen", "queued", "run"},
    "NodeInfo": {"__init__"},
    "PodProgram": {"__init__"},
    "Ref": {"__init__"},
    "RequestLog": {"add_rule"},
    "Reply": {"__init__"},
    "ClusterScript": {"images_of", "node_configs", "script"},
    "ControllerManager": ...,
    "ImageScript": ...,
    "ClusterConfig": ...,
    "KubeletConfig": ...,
    "Script": ...,
    "PodRule": ...,
    "NodeGroup": ...,
    "AutoscalerOptions": ...,
    "NodeFailure": ...,
    "AuditOptions": ...,
    "AuthenticationOptions": ...,
    "AuthorizationOptions": ...,
    "TracingOptions": ...,
    "ImageRule": ...,
}
"""The methods that only the project itself calls, by class. With ``...``, that is all but the constructor."""
ATTRIBUTES = {
    "ActorSystem": ("clock: Clock", "metrics: Metrics", "spawn = Context.spawn", "start = Context.start"),
    "ApiError": ("code: int", "reason: str", "message: str", "details: StatusDetails | None"),
    "Cluster": ("config: ClusterConfig",),
    "Context": ("system: ActorSystem", "clock: Clock", "metrics: Metrics", "path: str", "self_ref: Ref[M]"),
    "KubeconfigError": ("path: Path | None",),
    "ObjectClient": ("clock: Clock",),
    "PodProgram": (
        "name: str",
        "namespace: str",
        "container: str",
        "args: Sequence[str]",
        "environment: Mapping[str, str]",
    ),
    "Ref": ("path: str", "tell: Callable[[M_contra], bool]"),
    "TypedClient": ("transport: Transport", "namespace: str"),
}
"""The attributes for users that constructors set, by class."""
DECORATORS = {
    "property": "property",
    "cached_property": "property",
    "classmethod": "classmethod",
    "staticmethod": "staticmethod",
    "contextmanager": "contextmanager",
    "asynccontextmanager": "asynccontextmanager",
}
"""The decorators that change how a function is used, and how the page shows them."""
BLOCKING = {
    "blocking": "{}",
    "blocking_stream": "BlockingStream[{}]",
    "blocking_context": "BlockingContext[{}]",
}
"""The functions that derive blocking methods, and the types of their results."""

INTRODUCTION = """\
# The Python API

Programs import from the modules on this page. Everything else in the package may move between releases. The
page is generated from the source: `REWRITE=1 make test ARGS=tests/docs/test_public_api.py` writes it.

Most programs need only a few of the names:

| To | Use |
|---|---|
| run a cluster | [`Cluster`](#cluster), whose arguments are the fields of [`ClusterConfig`](#clusterconfig) |
| read, write and wait | [`Client`](#client), and [`ApiError`](#apierror) for its failures |
| write a controller | [`Controller`](#controller) |
| test without asyncio | [`KubeServer`](#kubeserver) and [`BlockingClient`](#blockingclient) |

## The API's types

Each built-in API group and version has a module, such as `kube.api.types.core_v1` or `kube.api.types.apps_v1`,
with a frozen `msgspec` Struct for each type of Kubernetes' API reference. Fields have Kubernetes' names in snake
case. `ObjectMeta`, `LabelSelector` and the other types of `meta/v1` are in `kube.apimachinery.meta.v1`.
"""


@cache
def _statements(module: str) -> list[ast.stmt]:
    return ast.parse(Path(import_module(module).__file__).read_bytes()).body


@cache
def _definitions(module: str) -> dict[str, ast.stmt]:
    found: dict[str, ast.stmt] = {}
    for node in _statements(module):
        match node:
            case (
                ast.ClassDef(name=name)
                | ast.FunctionDef(name=name)
                | ast.AsyncFunctionDef(name=name)
                | ast.AnnAssign(target=ast.Name(id=name))
                | ast.Assign(targets=[ast.Name(id=name)])
            ):
                found[name] = node
    return found


def _summary(text: str | None) -> str:
    """The first paragraph of a docstring, as one line of Markdown."""
    paragraph = " ".join((text or "").strip().split("\n\n")[0].split())
    return re.sub(r":\w+:`", "`", paragraph).replace("``", "`")


def _docstring(text: str | None) -> str:
    """The first paragraph as source code, on lines of its own."""
    summary = re.sub(r'"$', '" ', _summary(text))
    return (
        "\n" + fill(f'"""{summary}"""', 100, break_on_hyphens=False, break_long_words=False)
        if summary
        else ""
    )


def _body(node: ast.FunctionDef | ast.AsyncFunctionDef) -> str:
    return indent(_docstring(ast.get_docstring(node)), "    ") or " ..."


def _attribute_docstrings(body: list[ast.stmt]) -> dict[ast.stmt, str]:
    return {
        node: after.value.value
        for node, after in pairwise(body)
        if isinstance(after, ast.Expr) and isinstance(after.value, ast.Constant)
    }


def _function(node: ast.FunctionDef | ast.AsyncFunctionDef, name: str, body: str = " ...") -> str:
    decorators = [ast.unparse(each) for each in node.decorator_list]
    shown = "".join(f"@{DECORATORS[each]}\n" for each in decorators if each in DECORATORS)
    keyword = "async def" if isinstance(node, ast.AsyncFunctionDef) else "def"
    returns = f" -> {ast.unparse(node.returns)}" if node.returns else ""
    return f"{shown}{keyword} {name}({ast.unparse(node.args)}){returns}:{body}"


def _blocking(node: ast.Assign, owner: type) -> str:
    """The signature of a method that is derived from an asynchronous one, as in ``get = blocking(Client.get)``."""
    name = node.targets[0].id
    method = inspect.unwrap(getattr(owner, name))
    origin = _definitions(method.__module__)[method.__qualname__.partition(".")[0]]
    original = next(each for each in reversed(origin.body) if getattr(each, "name", "") == name)
    returns = original.returns
    if isinstance(original, ast.FunctionDef) or node.value.func.id != "blocking":
        inner = returns.slice.elts if isinstance(returns.slice, ast.Tuple) else [returns.slice]
        returns = inner[-1 if node.value.func.id == "blocking" else 0]
    result = BLOCKING[node.value.func.id].format(ast.unparse(returns))
    return f"def {name}({ast.unparse(original.args)}) -> {result}:{_body(original)}"


def _members(cls: type) -> Iterator[str]:
    """The fields and methods for users, inherited ones included."""
    hidden, seen = INTERNAL.get(cls.__name__, ()), set()
    for each in cls.__mro__:
        if not each.__module__.startswith("kube."):
            continue
        definition = _definitions(each.__module__)[each.__name__]
        described = _attribute_docstrings(definition.body)
        for attribute in ATTRIBUTES.get(each.__name__, ()):
            name = re.split("[: ]", attribute)[0]
            assert re.search(rf"\bself\.{name}\b", ast.unparse(definition)), f"{each.__name__} has no {name}"
            seen.add(name)
            yield attribute
        for node in definition.body:
            match node:
                case ast.AsyncFunctionDef(decorator_list=[ast.Name(id="overload")]):
                    continue  # the implementation has all arguments
                case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name):
                    is_hidden = name != "__init__" if hidden is ... else name in hidden
                    text = "" if is_hidden else _function(node, name, _body(node))
                case ast.Assign(targets=[ast.Name(id=name)], value=ast.Call(func=ast.Name(id=how))) if (
                    how in BLOCKING
                ):
                    text = _blocking(node, each)
                case ast.AnnAssign(target=ast.Name(id=name)) | ast.Assign(targets=[ast.Name(id=name)]):
                    text = ast.unparse(node) + _docstring(described.get(node))
                case _:
                    continue
            if text and name not in seen and (name == "__init__" or not name.startswith("_")):
                yield text
            seen.add(name)


@cache
def origins(package: str) -> dict[str, tuple[str, str]]:
    """The module and the name there of everything that ``package`` imports under ``if TYPE_CHECKING``."""
    tree = ast.parse(inspect.getsource(import_module(package)))
    (block,) = [node for node in tree.body if isinstance(node, ast.If)]
    return {
        alias.asname or alias.name: (node.module, alias.name) for node in block.body for alias in node.names
    }


def _entry(package: str, name: str) -> tuple[str, str]:
    """The signature of a public name, and what it is for."""
    module, original = origins(package)[name]
    node, value = _definitions(module)[original], getattr(import_module(package), name)
    if isinstance(node, ast.ClassDef):
        bases = f"({', '.join(map(ast.unparse, node.bases))})" if node.bases else ""
        body = "\n".join(_members(value)).replace("\n", "\n    ") or "..."
        return f"class {name}{bases}:\n    {body}", _summary(ast.get_docstring(node))
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
        return _function(node, name), _summary(ast.get_docstring(node))
    return ast.unparse(node), _summary(_attribute_docstrings(_statements(module)).get(node))


def _formatted(stubs: list[str]) -> list[str]:
    separator = "\n# ---\n"
    command = [
        sys.executable,
        "-m",
        "ruff",
        "format",
        "--isolated",
        "--line-length=110",
        "--stdin-filename=a.pyi",
    ]
    done = subprocess.run(command, input=separator.join(stubs), capture_output=True, text=True, check=True)
    return [stub.strip() for stub in done.stdout.split(separator)]


@cache
def page() -> str:
    parts = [INTRODUCTION]
    for package in PUBLIC:
        module = import_module(package)
        parts.append(f"## `{package}`\n\n{_summary(inspect.getdoc(module))}\n")
        names = [name for name in module.__all__ if name != "__version__"]
        stubs, summaries = zip(*(_entry(package, name) for name in names), strict=True)
        for name, stub, summary in zip(names, _formatted(list(stubs)), summaries, strict=True):
            parts.append(
                f"### `{name}`\n\n" + (f"{summary}\n\n" if summary else "") + f"```py\n{stub}\n```\n"
            )
    return "\n".join(parts)
