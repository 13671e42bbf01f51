"""Writes the pages of the API reference from the public signatures and docstrings."""

import fnmatch
import re
import textwrap
from collections import defaultdict
from collections.abc import Iterator
from functools import cache
from typing import Any

import griffe

from scripts.public_api import ROOT, format_type_parameters, list_members, load_public_objects

DIRECTORY = ROOT / "docs/reference/api"
PAGES = {
    "cluster.md": (
        "Cluster",
        """Cluster ClusterConfig KubeletConfig ImageRule PodProgram Snapshot Health HealthCheck Dashboard
        AuthenticationOptions AuthorizationOptions ElectionConfig Etcd3Config TracingOptions""",
    ),
    "client.md": (
        "Client",
        "Client Informer from_dict to_dict to_yaml ask_why Kubeconfig load_kubeconfig write_kubeconfig",
    ),
    "operators.md": (
        "Operators",
        """Controller Operator Webhook generation_changed CustomResource Model PrinterColumn ScaleSubresource
        build_crd cel_rule list_type parse_duration parse_quantity""",
    ),
    "errors.md": (
        "Errors",
        """ApiError AlreadyExistsError BenchmarkError ClassMismatchError ConfigurationError ConflictError
        ConnectionFailedError DataDirectoryError ForbiddenError InvalidError KubeconfigError ListenError
        NotFoundError SnapshotError WaitFailedError WatchFellBehindError""",
    ),
    "testing.md": ("Testing", "testing.*"),
    "store.md": ("Store", "open_store EmbeddedStore store.*"),
    "actors.md": ("Actors", "actors.*"),
    "scheduler.md": ("Scheduler plugins", "scheduler.*"),
    "simulation.md": ("Simulation and benchmarks", "simulate run_benchmark simulation.*"),
    "types.md": ("Other types", "types.*"),
}
"""Each page's title, and the patterns of its names below ``kube``."""
WIDTH = 82

_BLOCKING = re.compile(r"blocking\w*\(([A-Z]\w*\.\w+)\)")
_PRIVATE_NAME = re.compile(r"\b_[A-Za-z]")
_EXAMPLE = re.compile(r"::\n\n((?: {4}.*\n|\n(?= {4}))+)")
_DOCTEST = re.compile(r"^>>> (?:.+\n)+", re.MULTILINE)
_DEFAULTS = (
    (r"EMPTY_MAP", "{}"),
    (r"field\(default_factory=dict\)", "{}"),
    (r"field\(default_factory=list\)", "[]"),
    (r"field\((?:name='\w+', )?default=(.*)\)", r"\1"),
    (r"shared\((\w+)\)", r"\1()"),
)
"""How a field's default is shown in place of the expression that declares it."""


@cache
def list_paths(page: str) -> list[str]:
    """Returns the page's names. Errors that a wildcard matches come after its other names."""
    paths = []
    for pattern in PAGES[page][1].split():
        matches = fnmatch.filter(load_public_objects(), f"kube.{pattern}")
        paths += sorted(matches, key=lambda path: (path.endswith("Error"), path.lower()))
    return paths


def _get_name(path: str) -> str:
    return path.rpartition(".")[2]


def _format_link(text: str, path: str, member: str = "", *, page: str) -> str:
    """Returns a link from ``page`` to the heading of a public name, or of one of its methods."""
    target = next(each for each in PAGES if path in list_paths(each))
    heading = _get_name(path) + member if member else path.replace(".", "")
    return f"[`{text}`]({'' if target == page else target}#{heading.lower()})"


@cache
def _find_owners() -> dict[str, str]:
    """Maps each member to the class that describes it: the most basic one that is not in ``kube.types``."""
    classes = {path: found for path, found in load_public_objects().items() if found.is_class}
    owners: dict[str, str] = {}
    for path in sorted(classes, key=lambda path: (path.startswith("kube.types."), len(classes[path].mro()))):
        for member in list_members(path).values():
            owners.setdefault(member.canonical_path, path)
    return owners


def _format_docstring(found: Any) -> str:
    """Converts the docstring, or that of the overridden member, to Markdown."""
    bases = found.parent.mro() if found.parent.is_class and found.name != "__init__" else ()
    candidates = [found, *(base[found.name] for base in bases if found.name in base.members)]
    text = next((each.docstring.value for each in candidates if each.docstring), "") + "\n"
    text = re.sub(r"``(.+?)``", r"`\1`", text, flags=re.DOTALL)
    text = re.sub(r":\n(?=- )", ":\n\n", text)
    text = _DOCTEST.sub(r"```pycon\n\g<0>```\n", text)
    return _EXAMPLE.sub(lambda match: f":\n\n```python\n{textwrap.dedent(match[1])}```\n", text).strip()


def _format_value(value: Any) -> str:
    """Replaces a constant with its value if that is short, and hides an expression that uses private names."""
    text = str(value)
    if isinstance(value, griffe.ExprName) and text.isupper() and value.canonical_path.startswith("kube."):
        constant = load_public_objects()["kube.Cluster"].modules_collection[value.canonical_path].value
        if (
            text != "EMPTY_MAP"
            and len(str(constant)) < WIDTH
            and not isinstance(constant, griffe.ExprJoinedStr)
        ):
            text = str(constant)
    for pattern, replacement in _DEFAULTS:
        text = re.sub(f"^{pattern}$", replacement, text)
    return "..." if _PRIVATE_NAME.search(text) else text


def _format_parameters(function: Any) -> Iterator[str]:
    kinds = griffe.ParameterKind
    previous = None
    for parameter in function.parameters:
        if parameter.name in ("self", "cls") and function.parent.is_class:
            continue
        if previous is kinds.positional_only and parameter.kind is not previous:
            yield "/"
        if parameter.kind is kinds.keyword_only and previous not in (
            kinds.keyword_only,
            kinds.var_positional,
        ):
            yield "*"
        stars = {kinds.var_positional: "*", kinds.var_keyword: "**"}.get(parameter.kind, "")
        annotation = "" if parameter.annotation is None else f": {parameter.annotation}"
        default = "" if stars or parameter.default is None else f" = {_format_value(parameter.default)}"
        yield stars + parameter.name + annotation + default
        previous = parameter.kind
    if previous is kinds.positional_only:
        yield "/"


def _format_call(start: str, function: Any, end: str) -> str:
    parameters = list(_format_parameters(function))
    joined = ", ".join(parameters)
    if len(line := f"{start}({joined}){end}") <= WIDTH:
        return line
    if len(line := f"    {joined}") <= WIDTH:
        return f"{start}(\n{line}\n){end}"
    return "\n".join([f"{start}(", *(f"    {each}," for each in parameters), f"){end}"])


def _format_signature(function: Any, name: str) -> str:
    decorators = [str(each.value) for each in function.decorators]
    shown = [each for each in decorators if each.endswith(("classmethod", "staticmethod", "contextmanager"))]
    keyword = "async def" if "async" in function.labels else "def"
    call = _format_call(f"{keyword} {name}", function, f" -> {function.returns}")
    return "\n".join([*(f"@{each}" for each in shown), call])


def _format_attribute(attribute: Any) -> str:
    if attribute.is_type_alias:
        return f"type {attribute.name}{format_type_parameters(attribute)} = {attribute.value}"
    annotation = "" if attribute.annotation is None else f": {attribute.annotation}"
    has_default = attribute.value is not None and "self." not in attribute.source
    default = f" = {_format_value(attribute.value)}" if has_default else ""
    return f"{attribute.name}{annotation}{default}"


def _format_block(code: str) -> str:
    lines = [
        part
        for line in code.splitlines()
        for part in textwrap.wrap(line, WIDTH, subsequent_indent=" " * 8, break_on_hyphens=False) or [""]
    ]
    return "\n".join(["```python", *lines, "```"])


def _format_item(attribute: Any) -> str:
    head = f"- `{_format_attribute(attribute)}`"
    description = textwrap.indent(_format_docstring(attribute).replace("\n\n", "<br>\n"), "  ")
    return f"{head}<br>\n{description}" if description else head


def _list_bases(cls: Any) -> Iterator[str]:
    """Yields the bases that users can look up. An internal one is replaced by its own bases."""
    public = {each.path for each in load_public_objects().values()}
    internal = {each.name: each for each in cls.mro() if each.path not in public}
    for base in map(str, cls.bases):
        if hidden := internal.get(base.partition("[")[0]):
            yield from _list_bases(hidden)
        else:
            yield base.removeprefix("msgspec.")


def _format_declaration(path: str, constructor: Any) -> str:
    name = _get_name(path)
    cls = load_public_objects()[path]
    bases = ", ".join(dict.fromkeys(_list_bases(cls)))
    statement = f"class {name}{format_type_parameters(cls)}" + (f"({bases})" if bases else "")
    return statement if constructor is None else f"{statement}\n\n{_format_call(name, constructor, '')}"


def _find_async_form(member: Any) -> str | None:
    """Returns the method, such as ``Client.get``, whose description also holds for a blocking one."""
    if (wrapped := _BLOCKING.search(member.source)) and not member.docstring:
        return wrapped[1]
    original = (
        list_members("kube.Client").get(member.name) if member.parent.name == "BlockingClient" else None
    )
    if original is not None and _format_docstring(original).split() == _format_docstring(member).split():
        return f"Client.{member.name}"
    return None


def _format_method_link(method: str, page: str) -> str:
    owner, _, name = method.partition(".")
    path = next(path for path in load_public_objects() if _get_name(path) == owner)
    return _format_link(method, path, name, page=page)


def _describe_class(path: str, page: str) -> Iterator[str]:
    members = list_members(path)
    constructor = members.pop("__init__", None)
    yield _format_block(_format_declaration(path, constructor))
    yield _format_docstring(load_public_objects()[path])
    if constructor is not None:
        yield _format_docstring(constructor)

    own, async_forms = [], []
    elsewhere = defaultdict(list)
    for name, member in members.items():
        owner = _find_owners()[member.canonical_path]
        if owner != path:
            elsewhere[owner].append(f"`{name}`")
        elif method := _find_async_form(member):
            async_forms.append(_format_method_link(method, page))
        else:
            own.append(member)
    for owner, names in elsewhere.items():
        yield f"{_format_link(_get_name(owner), owner, page=page)} describes {', '.join(names)}."
    if async_forms:
        yield f"It has blocking forms of {', '.join(sorted(async_forms))}."
    yield "\n".join(_format_item(member) for member in own if not member.is_function)
    for function in sorted((each for each in own if each.is_function), key=lambda each: each.name):
        yield f"### `{_get_name(path)}.{function.name}`"
        yield _format_block(_format_signature(function, function.name))
        yield _format_docstring(function)


def _describe(path: str, page: str) -> Iterator[str]:
    found = load_public_objects()[path]
    yield f"## `{path}`"
    if found.is_class:
        yield from _describe_class(path, page)
        return
    code = _format_signature(found, _get_name(path)) if found.is_function else _format_attribute(found)
    yield _format_block(code)
    yield _format_docstring(found)


def format_page(page: str) -> str:
    paths = list_paths(page)
    paragraphs = [
        f"# {PAGES[page][0]}",
        "`make generate` writes this page of [the Python API](../python-api.md) from the source code.",
        ", ".join(_format_link(_get_name(path), path, page=page) for path in paths),
        *(paragraph for path in paths for paragraph in _describe(path, page)),
    ]
    return "\n\n".join(filter(None, paragraphs)) + "\n"


if __name__ == "__main__":
    for file_name in PAGES:
        (DIRECTORY / file_name).write_text(format_page(file_name), encoding="utf-8")
