"""Compiles the expressions of one webhook or policy.

Source of the semantics: k8s.io/apiserver/pkg/admission/plugin/cel; KEP-3488, KEP-3716, KEP-3962.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct

from kube.api.admission.patches import PATCH_RESULT_TYPES, build_patch_cel_environment
from kube.api.admission.types import NAMESPACE, REQUEST, VARIABLES
from kube.cel.environment import CelEnvironment, Program
from kube.cel.errors import CompileError
from kube.cel.library.authorizer import AUTHORIZER, RESOURCE_CHECK
from kube.cel.syntax.tree import references_variable
from kube.cel.types import BOOL, DYN, NULL, STRING, CelField, Kind, Type

CONDITION_RESULT_TYPES: Final = (BOOL,)
MESSAGE_RESULT_TYPES: Final = (STRING,)
ANNOTATION_RESULT_TYPES: Final = (STRING, NULL)
ANY_RESULT_TYPE: Final = ()

_COMMON_VARIABLES: Final = {"object": DYN, "oldObject": DYN, "namespaceObject": NAMESPACE, "request": REQUEST}
_AUTHORIZER: Final = {"authorizer": AUTHORIZER, "authorizer.requestResource": RESOURCE_CHECK}
_KINDS_TREATED_AS_DYN: Final = (Kind.OBJECT, Kind.OPAQUE, Kind.TYPE, Kind.ERROR)


class CompiledExpression(Struct, frozen=True):
    source: str
    program: Program | None
    fault: str = ""
    """The error message if the expression failed to compile."""


class AdmissionCelCompiler:
    """Compiles admission CEL expressions.

    - `params`: whether expressions may use the CEL variable `params`.
    - `composed`: whether expressions may use the CEL variable `variables`.
    - `known`: static types for variables that would otherwise be `dyn`.
    - `without`: the functions that expressions may not call.
    """

    asks = False
    """Whether any compiled expression uses the `authorizer` variable."""

    def __init__(
        self,
        *,
        params: bool,
        composed: bool = False,
        known: Mapping[str, Type] = frozendict(),
        without: tuple[str, ...] = (),
    ) -> None:
        self._without = without
        self._fields: dict[str, CelField] = {}
        self._variables = dict(_COMMON_VARIABLES)
        if params:
            self._variables["params"] = DYN
        self._variables |= known
        if composed:
            self._variables["variables"] = Type(Kind.OBJECT, VARIABLES, fields=self._fields)

    def compile(self, source: str, returns: Sequence[Type], *, authorizer: bool = True) -> CompiledExpression:
        """Compiles an expression whose result must have one of the types in `returns`, or any type if
        `returns` is empty.
        """
        variables = self._variables | _AUTHORIZER if authorizer else self._variables
        return self._compile_expression(CelEnvironment(variables), source, returns)

    def compile_patch(self, source: str, kind: str) -> CompiledExpression:
        """Compiles a mutation's patch expression. `kind` is the mutation's patchType."""
        environment = build_patch_cel_environment(self._variables | _AUTHORIZER, source)
        return self._compile_expression(environment, source, (PATCH_RESULT_TYPES[kind],))

    def define_variable(self, name: str, source: str) -> CompiledExpression:
        """Compile a variable, which later expressions can read as `variables.NAME`."""
        expression = self.compile(source, ANY_RESULT_TYPE)
        found = DYN if expression.program is None else expression.program.result_type
        self._fields[name] = CelField(DYN if found.kind in _KINDS_TREATED_AS_DYN else found, name)
        return expression

    def _compile_expression(
        self, environment: CelEnvironment, source: str, returns: Sequence[Type]
    ) -> CompiledExpression:
        try:
            program = environment.compile(source, self._without)
        except CompileError as error:
            return CompiledExpression(source, None, f"compilation failed: {error}")
        found = program.result_type
        if returns and found not in returns:
            wanted = " ".join(_runtime_type_name(each) for each in returns)
            if len(returns) > 1:
                wanted = f"one of [{wanted}]"
            return CompiledExpression(
                source, None, f"must evaluate to {wanted} but got {_runtime_type_name(found)}"
            )
        self.asks |= references_variable(program.tree, "authorizer")
        return CompiledExpression(source, program)


def _runtime_type_name(kind: Type) -> str:
    """Returns a CEL type's name at run time. It can differ from the name in compile errors, such as
    `null_type` instead of `null`.
    """
    inner = ", ".join(map(_runtime_type_name, kind.parameters))
    return f"{kind.name}({inner})" if inner else kind.name
