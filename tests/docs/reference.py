"""Writes the reference page of the Python API from the source of the public names."""

import ast
import builtins
import inspect
import re
import subprocess
import sys
from collections.abc import Iterator
from copy import deepcopy
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from itertools import pairwise
from pathlib import Path
from textwrap import fill, indent

PUBLIC = (
    "kube",
    "kube.testing",
    "kube.simulation",
    "kube.scheduler",
    "kube.actors",
    "kube.store",
    "kube.types",
)
API_TYPES = re.compile(r"kube\.api\.types\.\w+|kube\.apimachinery\.meta\.v1")
INTERNAL = {
    "Cluster": {"component_transport", "node_parts", "reader"},
    "ActorSystem": {"isolate_application", "stop_application", "on_actor_stopped", "on_root_failed"},
    "BlockingClient": {"__init__"},
    "Context": {"__init__"},
    "Dashboard": {"handle"},
    "Informer": {"clear_cache", "listen", "on_inbox_overflow", "queued_messages", "remove_listener", "run"},
    "Faults": {"__init__", "disturb"},
    "Rule": {"__init__", "hold", "takes"},
    "Snapshot": {"__init__"},
    "NodeInfo": {"__init__"},
    "PodProgram": {"__init__"},
    "Ref": {"__init__"},
    "RequestLog": {"add_rule"},
    "Reply": {"__init__"},
    "ClusterScript": {"images_for_node", "node_configs", "script"},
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
SHOWN = {
    "ActorInformer": {"add_handler", "add_index", "lister", "remove_handler", "wait_reached", "wait_synced"},
    "BlockingFaults": ...,
    "BlockingRule": ...,
    "BlockingStream": ...,
    "ClientWatch": {"aclose", "ended", "start"},
    "Connection": {"ca", "client_certificate", "client_key", "insecure", "namespace", "server", "token"},
    "CycleState": {"annotations", "data", "read", "write"},
    "EmbeddedStore": {"leader", "move_leader", "start_member", "stop_member"},
    "EventRecorder": ...,
    "Explanation": ...,
    "Gather": ...,
    "HasMetadata": ...,
    "LabelMatcher": ...,
    "Lister": {"by_index", "get", "get_by_key", "list"},
    "Listers": ...,
    "Logger": {"bind", "debug", "error", "exception", "info", "warning"},
    "ManagedController": ...,
    "Patch": {"data", "type"},
    "PodInfo": {"pod"},
    "Resource": {"api_version", "group", "kind", "namespaced", "plural", "short_names", "verbs", "version"},
    "RowView": {"row_numbers"},
    "TaskOwner": {"start"},
    "Timer": ...,
    "TypedClient": ...,
    "WatchFilter": {"NODELETE", "NOPUT"},
}
"""The members for users, by class. With ``...``, that is all but the constructor. A class of ``kube.types``
that is not listed shows only its fields.
"""
OPAQUE = {
    "ActivateController",
    "AuditPolicy",
    "AuthenticationConfiguration",
    "CauseFactory",
    "Clock",
    "InProcessWebhooks",
    "LoadedScenario",
    "Metrics",
    "MutationDetector",
    "NodeColumns",
    "PodStreams",
    "ResourceTable",
    "SchedulerConfiguration",
    "SeededRandom",
    "SigningKey",
    "Transport",
    "VerifyingKey",
    "WebhookTarget",
}
"""The classes that users only pass on. Their members are not part of the API."""
DESCRIBED_AT = {"BlockingClient": "Client", "TypedClient": "Client"}
"""Maps each class whose entry only names its methods to the class whose entry describes them."""
ATTRIBUTES = {
    "ActorSystem": {
        "clock: Clock": "The clock of all actors and their timers.",
        "metrics: Metrics": "The metrics registry that all actors share.",
        "spawn = Context.spawn": "Starts a top-level actor without waiting. See `Context.spawn`.",
        "start = Context.start": "Starts a top-level actor and waits for its `on_start`. See `Context.start`.",
    },
    "ApiError": {
        "code: int": "The HTTP status code.",
        "reason: str": "The reason in the Status, such as `NotFound`, or an empty string.",
        "message: str": "The human-readable error message.",
        "details: StatusDetails | None": "The affected object and the causes, if the server reported them.",
    },
    "ClientWatch": {"resource_version: str": "The resource version of the last event that was read."},
    "Cluster": {
        "config: ClusterConfig": "The cluster's settings.",
        "published: dict[str, int]": "The host port for each entry of `publish`, under keys such as `30080/tcp` or `node-1:80/tcp`.",
    },
    "Context": {
        "system: ActorSystem": "The actor system that this actor belongs to.",
        "clock: Clock": "The actor system's clock.",
        "metrics: Metrics": "The actor system's metrics registry.",
        "path: str": "This actor's path in the actor tree, which `ActorSystem.lookup` accepts.",
        "self_ref: Ref[M]": "The reference through which others send messages to this actor.",
    },
    "KubeconfigError": {"path: Path | None": "The file that caused the error, if there is one."},
    "ObjectClient": {"clock: Clock": "The clock that the client uses for timestamps."},
    "PodProgram": {
        "name: str": "The pod's name.",
        "namespace: str": "The pod's namespace.",
        "container: str": "The name of the container that the coroutine stands in for.",
        "args: Sequence[str]": "The container's `args`, without its `command`.",
        "environment: Mapping[str, str]": "The container's environment variables.",
    },
    "Ref": {
        "path: str": "The actor's path in the actor tree.",
        "tell: Callable[[M_contra], bool]": "Queues a message without waiting. Returns False if the message is "
        "dropped because the actor has stopped or its mailbox overflowed (`Overflow.CLOSE`). Raises "
        "MailboxFullError where `tell_wait` would wait.",
    },
    "RowView": {
        "columns: NodeColumns": "The state of all nodes, with one row per node.",
        "size: int": "The number of rows to evaluate, which is the length of the array that a plugin returns.",
    },
    "Rule": {"hits: int": "The number of requests and watches that the rule has affected."},
    "TypedClient": {
        "transport: Transport": "The connection to the API server, which a `ControllerManager` can share.",
        "namespace: str": "The namespace for calls that don't specify one.",
    },
}
"""The attributes for users that constructors set, with their descriptions, by class."""
ATTRIBUTE_MODULES = {
    "clock: Clock": "kube.types",
    "metrics: Metrics": "kube.types",
    "spawn = Context.spawn": "kube.actors",
    "start = Context.start": "kube.actors",
}
"""Where to resolve the names in an attribute, if the module of its class may not import them."""
DECORATORS = {
    "property": "property",
    "cached_property": "property",
    "overload": "overload",
    "classmethod": "classmethod",
    "staticmethod": "staticmethod",
    "contextmanager": "contextmanager",
    "asynccontextmanager": "asynccontextmanager",
}
"""The decorators that change how a function is used, and how the page shows them."""
BLOCKING = {
    "blocking_method": "{}",
    "_blocking_rule_method": "BlockingRule",
    "blocking_stream": "BlockingStream[{}]",
    "blocking_context": "BlockingContext[{}]",
}
"""The functions that derive blocking methods, and the types of their results."""

Origin = tuple[str, str]
"""The module that defines a name, and the name in that module."""
Function = ast.FunctionDef | ast.AsyncFunctionDef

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

The signatures use only types from this page, the Kubernetes API, the standard library, msgspec and NumPy. Types
that programs rarely import, such as `Kind` or `ObjectList`, are in [`kube.types`](#kubetypes).

## The API's types

Each built-in API group and version has a module, such as `kube.api.types.core_v1` or `kube.api.types.apps_v1`,
with a frozen `msgspec` Struct for each type of Kubernetes' API reference. Fields have Kubernetes' names in snake
case. `ObjectMeta`, `LabelSelector` and the other types of `meta/v1` are in `kube.apimachinery.meta.v1`.
"""


@cache
def _statements(module: str) -> list[ast.stmt]:
    """The top-level statements of a module, with ``if TYPE_CHECKING`` blocks as type checkers see them."""
    found: list[ast.stmt] = []
    for node in ast.parse(Path(import_module(module).__file__).read_bytes()).body:
        is_for_types = isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING"
        found += node.body if is_for_types else [node]
    return found


@cache
def _definitions(module: str) -> dict[str, ast.stmt]:
    named = {getattr(node, "name", "") or _member_name(node): node for node in _statements(module)}
    return {name: node for name, node in named.items() if name}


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


def _body(node: Function) -> str:
    return indent(_docstring(ast.get_docstring(node)), "    ") or " ..."


def _attribute_docstrings(body: list[ast.stmt]) -> dict[ast.stmt, str]:
    return {
        node: after.value.value
        for node, after in pairwise(body)
        if isinstance(after, ast.Expr) and isinstance(after.value, ast.Constant)
    }


@cache
def _imports(module: str) -> dict[str, Origin]:
    """The names that a module imports, also under ``if TYPE_CHECKING``. A whole module has an empty name."""
    found: dict[str, Origin] = {}
    for node in _statements(module):
        if isinstance(node, ast.ImportFrom):
            found |= {each.asname or each.name: (node.module, each.name) for each in node.names}
        elif isinstance(node, ast.Import):
            found |= {each.asname or each.name: (each.name, "") for each in node.names}
    return found


def resolve(module: str, name: str) -> Origin:
    """Follows the imports from ``module`` to the definition of a name."""
    if module.partition(".")[0] != "kube" or not name or name in _definitions(module):
        return module, name
    if name in _imports(module):
        return resolve(*_imports(module)[name])
    if hasattr(builtins, name):
        return "builtins", name
    if hasattr(import_module(module), "__path__") and find_spec(f"{module}.{name}"):
        return f"{module}.{name}", ""
    raise LookupError(f"{module} neither defines nor imports {name}")


def _origin(module: str, node: ast.expr) -> Origin:
    """The origin of ``Name`` or ``module.Name``. For ``Class.member``, it is that of the class."""
    if isinstance(node, ast.Name):
        return resolve(module, node.id)
    owner = _origin(module, node.value)
    return owner if owner[1] else resolve(owner[0], node.attr)


def _definition(origin: Origin) -> ast.stmt | None:
    module, name = origin
    return _definitions(module).get(name) if module.startswith("kube.") else None


@cache
def public_names() -> dict[Origin, str]:
    return {resolve(*origin): name for package in PUBLIC for name, origin in origins(package).items()}


def is_public_type(origin: Origin) -> bool:
    match _definition(origin):
        case ast.Assign(value=ast.Call(func=ast.Name(id="TypeVar" | "ParamSpec"))):
            return True
    return (
        origin in public_names()
        or API_TYPES.fullmatch(origin[0]) is not None
        or origin[0].partition(".")[0] in {*sys.stdlib_module_names, "msgspec", "numpy", "structlog"}
    )


class _Annotation(ast.NodeTransformer):
    """Rewrites an annotation of ``module`` for the page, and adds the types that remain in it to ``used``.

    Public types get their public names, private aliases are expanded, and ``Annotated`` metadata is dropped.
    """

    def __init__(self, module: str, used: set[Origin]) -> None:
        self._module = module
        self._used = used

    def visit_Constant(self, node: ast.Constant) -> ast.expr:
        return self.visit(ast.parse(node.value, mode="eval").body) if isinstance(node.value, str) else node

    def visit_Subscript(self, node: ast.Subscript) -> ast.expr:
        match _origin(self._module, node.value):
            case ("typing", "Literal"):
                return node
            case ("typing", "Annotated"):
                return self.visit(node.slice.elts[0])
        return self.generic_visit(node)

    def visit_BinOp(self, node: ast.BinOp) -> ast.expr:
        """Flattens a union, so that expanded aliases need no parentheses and add no duplicates."""
        parts = [ast.unparse(each) for side in (node.left, node.right) for each in _union(self.visit(side))]
        return ast.parse(" | ".join(dict.fromkeys(parts)), mode="eval").body

    def visit_Name(self, node: ast.Name | ast.Attribute) -> ast.expr:
        origin = _origin(self._module, node)
        definition = _definition(origin)
        if isinstance(definition, ast.Assign | ast.AnnAssign) and not is_public_type(origin):
            return _Annotation(origin[0], self._used).visit(deepcopy(definition.value))
        self._used.add(origin)
        return ast.Name(public_names()[origin]) if origin in public_names() else node

    def visit_Attribute(self, node: ast.Attribute) -> ast.expr:
        return self.visit_Name(node)


def _union(node: ast.expr) -> list[ast.expr]:
    return _union(node.left) + _union(node.right) if isinstance(node, ast.BinOp) else [node]


def _attribute_description(cls: type, name: str) -> str | None:
    """The docstring of a class attribute. An attribute that overrides another one inherits its docstring."""
    for _, definition in _ancestors(cls):
        for node, text in _attribute_docstrings(definition.body).items():
            if _member_name(node) == name:
                return text
    return None


def _ancestors(cls: type) -> list[tuple[str, ast.ClassDef]]:
    """The module and the definition of the class and of each of its ancestors in this project."""
    own = [each for each in cls.__mro__ if each.__module__.startswith("kube.")]
    return [(each.__module__, _definitions(each.__module__)[each.__name__]) for each in own]


def _member_name(node: ast.stmt) -> str:
    match node:
        case (
            ast.FunctionDef(name=name)
            | ast.AsyncFunctionDef(name=name)
            | ast.AnnAssign(target=ast.Name(id=name))
            | ast.Assign(targets=[ast.Name(id=name)])
        ):
            return name
    return ""


def _without_overloads(body: list[ast.stmt]) -> list[ast.stmt]:
    """Drops the overloads of methods that have an implementation, which has all the arguments."""
    overloads = [
        node
        for node in body
        if isinstance(node, Function) and "overload" in map(ast.unparse, node.decorator_list)
    ]
    implemented = {_member_name(node) for node in body if node not in overloads}
    return [node for node in body if node not in overloads or _member_name(node) not in implemented]


def _is_shown(package: str, owner: str, node: ast.stmt) -> bool:
    name, is_method = _member_name(node), isinstance(node, Function)
    if not name or (name.startswith("_") and name not in {"__init__", "__call__"}):
        return False
    if owner in SHOWN:
        return name != "__init__" if SHOWN[owner] is ... else name in SHOWN[owner]
    hidden = INTERNAL.get(owner, ())
    if not is_method:
        return True
    return package != "kube.types" and (name == "__init__" if hidden is ... else name not in hidden)


class Stub:
    """Writes the signatures of one public name. ``used`` collects the origins of the types in them."""

    def __init__(self) -> None:
        self.used: set[Origin] = set()
        self.described_elsewhere: list[str] = []

    def annotation(self, module: str, node: ast.expr) -> ast.expr:
        return _Annotation(module, self.used).visit(deepcopy(node))

    def _parameters(self, module: str, node: Function) -> str:
        parameters = deepcopy(node.args)
        for each in ast.walk(parameters):
            if isinstance(each, ast.arg) and each.annotation:
                each.annotation = self.annotation(module, each.annotation)
        return ast.unparse(parameters)

    def function(self, module: str, node: Function, name: str, body: str = " ...") -> str:
        decorators = [ast.unparse(each) for each in node.decorator_list]
        shown = "".join(f"@{DECORATORS[each]}\n" for each in decorators if each in DECORATORS)
        keyword = "async def" if isinstance(node, ast.AsyncFunctionDef) else "def"
        returns = f" -> {ast.unparse(self.annotation(module, node.returns))}" if node.returns else ""
        return f"{shown}{keyword} {name}({self._parameters(module, node)}){returns}:{body}"

    def _blocking(self, module: str, name: str, call: ast.Call) -> str:
        """A method that is derived from an asynchronous one, as in ``get = blocking_method(Client.get)``."""
        home, owner = _origin(module, call.args[0])
        home, original = next(
            (each, node)
            for each, definition in _ancestors(getattr(import_module(home), owner))
            for node in reversed(definition.body)
            if _member_name(node) == name
        )
        result, template = self.annotation(home, original.returns), BLOCKING[call.func.id]
        match result:
            case ast.Subscript(value=ast.Name(id="ClientWatch"), slice=kind):
                result = ast.Subscript(ast.Name("WatchEvent"), kind)
            case ast.Subscript(value=ast.Name(id="Coroutine"), slice=ast.Tuple(elts=[*_, returned])):
                result = returned
            case ast.Subscript(slice=inner) if template != "{}":
                result = inner.elts[0] if isinstance(inner, ast.Tuple) else inner
        if wrapper := template.removesuffix("{}").removesuffix("[{}]"):
            self.used.add(resolve("kube.types", wrapper))
        returns = template.format(ast.unparse(result))
        return f"def {name}({self._parameters(home, original)}) -> {returns}:{_body(original)}"

    def assignment(self, module: str, node: ast.Assign | ast.AnnAssign) -> str:
        node = deepcopy(node)
        if isinstance(node, ast.AnnAssign):
            node.annotation = self.annotation(module, node.annotation)
        match node.value:
            case ast.Attribute(value=ast.Name() as owner):  # such as the member of an enum
                owner.id = public_names().get(_origin(module, owner), owner.id)
        return ast.unparse(node)

    def bases(self, module: str, node: ast.ClassDef) -> Iterator[str]:
        """The base classes. A private one is replaced with its nearest public ancestors."""
        for base in node.bases:
            origin = _origin(module, base.value if isinstance(base, ast.Subscript) else base)
            if is_public_type(origin) or _definition(origin) is None:
                yield ast.unparse(self.annotation(module, base))
            else:
                yield from self.bases(origin[0], _definition(origin))

    def _member(self, cls: type, module: str, node: ast.stmt) -> str:
        name = _member_name(node)
        if (cls.__name__, name) == ("Cluster", "__init__"):
            return self._cluster_constructor()
        match node:
            case ast.FunctionDef() | ast.AsyncFunctionDef():
                return self.function(module, node, name, _body(node))
            case ast.Assign(value=ast.Call(func=ast.Name(id=how)) as call) if how in BLOCKING:
                return self._blocking(module, name, call)
        return self.assignment(module, node) + _docstring(_attribute_description(cls, name))

    def members(self, package: str, owner: str, cls: type) -> Iterator[str]:
        """The fields and methods for users, apart from those that the entry of a base class describes."""
        seen = set()
        for module, definition in _ancestors(cls):
            key = public_names().get((module, definition.name), definition.name)
            if key != owner and (module, definition.name) in public_names() and key not in DESCRIBED_AT:
                return
            for attribute, description in ATTRIBUTES.get(key, {}).items():
                node = ast.parse(attribute).body[0]
                name = _member_name(node)
                assert re.search(rf"\bself\.{name}\b", ast.unparse(definition)), f"{key} has no {name}"
                seen.add(name)
                yield self.assignment(ATTRIBUTE_MODULES.get(attribute, module), node) + _docstring(
                    description
                )
            for node in _without_overloads(definition.body):
                if _member_name(node) not in seen and _is_shown(package, owner, node):
                    text = self._member(cls, module, node)
                    if (
                        owner in DESCRIBED_AT
                        and text.startswith(("def ", "async def "))
                        and "-> Blocking" not in text
                    ):
                        self.described_elsewhere.append(_member_name(node))
                    else:
                        yield text
            seen.update(map(_member_name, definition.body))

    def _cluster_constructor(self) -> str:
        """``Cluster`` takes the fields of ``ClusterConfig`` as keyword arguments."""
        module = origins("kube")["ClusterConfig"][0]
        fields = [
            node for node in _definitions(module)["ClusterConfig"].body if isinstance(node, ast.AnnAssign)
        ]
        parameters = ", ".join(self.assignment(module, node) for node in fields)
        return f'def __init__(self, *, {parameters}) -> None:\n    """`ClusterConfig` describes each argument."""'


@cache
def origins(package: str) -> dict[str, tuple[str, str]]:
    """The module and the name there of everything that ``package`` imports under ``if TYPE_CHECKING``."""
    tree = ast.parse(inspect.getsource(import_module(package)))
    (block,) = [node for node in tree.body if isinstance(node, ast.If)]
    return {
        alias.asname or alias.name: (node.module, alias.name) for node in block.body for alias in node.names
    }


def entry(package: str, name: str) -> tuple[str, str, set[Origin]]:
    """The signature of a public name, its description, and the types that the signature shows."""
    module, original = origins(package)[name]
    node, stub = _definitions(module)[original], Stub()
    if isinstance(node, Function):
        return stub.function(module, node, name), _summary(ast.get_docstring(node)), stub.used
    if not isinstance(node, ast.ClassDef):
        is_constant = name.isupper()
        text = (
            stub.assignment(module, node)
            if is_constant
            else f"{name} = {ast.unparse(stub.annotation(module, node.value))}"
        )
        return text, _summary(_attribute_docstrings(_statements(module)).get(node)), stub.used
    summary = _summary(ast.get_docstring(node))
    if name in OPAQUE:
        return f"class {name}: ...", summary and f"{summary} Its members are not part of the API.", set()
    bases = ", ".join(dict.fromkeys(stub.bases(module, node)))
    body = "\n".join(stub.members(package, name, getattr(import_module(package), name)))
    if names := ", ".join(f"`{each}`" for each in sorted(stub.described_elsewhere)):
        other = DESCRIBED_AT[name]
        summary += f" [`{other}`](#{other.lower()}) describes its other methods:\n{fill(names, 110)}."
    return f"class {name}({bases}):\n{indent(body or '...', '    ')}", summary, stub.used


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
        stubs, summaries, _ = zip(*(entry(package, name) for name in names), strict=True)
        for name, stub, summary in zip(names, _formatted(list(stubs)), summaries, strict=True):
            parts.append(
                f"### `{name}`\n\n" + (f"{summary}\n\n" if summary else "") + f"```py\n{stub}\n```\n"
            )
    return "\n".join(parts)
