"""What the project uses of Python 3.15, for the Python 3.14 under Wine. ``.ci/translate`` does the rest."""

import ast
import builtins
import types


class FrozenDict(dict):
    def __hash__(self):
        return hash(frozenset(self.items()))

    def __reduce__(self):
        return type(self), (dict(self),)

    def _refuse(self, *arguments, **keywords):
        raise TypeError("a frozendict can't be changed")

    __setitem__ = __delitem__ = clear = pop = popitem = setdefault = update = _refuse


class Sentinel:
    def __init__(self, name):
        self.__name__ = name


class LazyNames(dict):
    """Replaces a module's builtins, where its functions look for each name that is not among its variables."""

    def __init__(self, variables):
        super().__init__(vars(builtins))
        self.variables = variables
        self.statements = {}

    def __getitem__(self, name):
        if name not in self.statements:
            return vars(builtins)[name]
        imported = {}
        for statement in self.statements[name]:
            exec(statement, imported)
        return self.variables.setdefault(name, imported[name])

    def get_attribute(self, name):
        if name not in self.statements:
            raise AttributeError(f"module {self.variables['__name__']!r} has no attribute {name!r}")
        return self[name]


def import_lazily(variables, statement):
    names = variables["__builtins__"]
    if not isinstance(names, LazyNames):
        names = variables["__builtins__"] = LazyNames(variables)
        variables["__getattr__"] = names.get_attribute
        variables["__dir__"] = lambda: [*variables, *names.statements]
    (node,) = ast.parse(statement).body
    for alias in tuple(node.names):
        node.names = [alias]
        names.statements.setdefault(alias.asname or alias.name.partition(".")[0], []).append(
            ast.unparse(node)
        )


def install():
    vars(builtins).update(frozendict=FrozenDict, sentinel=Sentinel, import_lazily=import_lazily)
    types.LazyImportType = LazyNames
