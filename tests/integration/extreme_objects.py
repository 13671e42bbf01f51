"""Creates objects of every resource with extreme values, from the table of fields.

``Extremes.tree`` starts from a minimal valid object and sets fields at random places. The API server refuses
many of these objects. ``repair`` then removes the values that its answer complains about, so that the rest is
accepted after a few attempts.
"""

import re
from copy import deepcopy

from kube.api.schema import GoType, SchemaField, fields_of
from tests.apiserver.every_resource import TABLE_OF_ROWS

LABEL = "l" * 63
SUBDOMAIN = ".".join(["s" * 62] * 4)
KEY = f"{SUBDOMAIN}/{LABEL}"
MAX_32, MAX_64 = 2**31 - 1, 2**63 - 1

NUMBERS = {
    "int32": (0, 1, -1, 65535, MAX_32, -MAX_32 - 1),
    "int64": (0, 1, -1, MAX_32 + 1, 2**53 + 1, MAX_64, -MAX_64 - 1),
}
NUMBERS["int"] = NUMBERS["int64"]
SCALARS = {
    **NUMBERS,
    "bool": (True, False),
    "float64": (0.0, -1.5, 1e308, 5e-324),
    "byte": (0, 255),
    "Quantity": (
        *("0", "1", "-1", "+1", "1n", "-1n", ".5", "1.5Gi", "0.0000000001", "1e-9", "1E3", "1e18", "7Ei", "8Ei"),
        *("9223372036854775807", "9223372036854775808", "50E", "100000000000000000000000", "1e300", 5, 0.1),
    ),
    "Time": ("0001-01-01T00:00:00Z", "1969-12-31T23:59:59Z", "9999-12-31T23:59:59Z", "2026-01-01T00:00:00+14:00", None),
    "MicroTime": ("0001-01-01T00:00:00.000000Z", "9999-12-31T23:59:59.999999Z", "1970-01-01T00:00:00.000001Z", None),
    "Duration": ("0s", "-1ns", "2562047h47m16.854775807s"),
    "IntOrString": (0, 1, -1, MAX_32, "0%", "1%", "100%", "1000%", "http"),
    "Raw": ({}, {"a": [None, 1e308, {"b": ""}]}),
    "interface": ({},),
    "string": (
        *("", "x", LABEL, SUBDOMAIN, "True", "x" * 4_000, "%s{}$(A)", "line\nline\r\n\ttab", "\0", "~", "null", "-0"),
        *("é", "e\u0301", "\u202eabc\u2066", "👩‍👩‍👧‍👦", "\ufeff\u2028\U0010ffff", "ǅİßﬁ"),
    ),
}  # fmt: skip
BY_NAME = {
    r"name|.*Name|hostname|subdomain|namespace": ("a", "0", LABEL, SUBDOMAIN, f"{LABEL}.{LABEL}"),
    r"nodeName": ("node-0", "node-1", "nowhere", SUBDOMAIN),
    r"schedulerName": ("default-scheduler", SUBDOMAIN),
    r".*(ip|IP|IPs|ips|[aA]ddress|addresses)": (
        "0.0.0.0",
        "255.255.255.255",
        "10.0.0.1",
        "::",
        "2001:db8::1",
    ),
    r".*(cidr|CIDR)s?": ("0.0.0.0/0", "10.255.255.255/32", "::/0"),
    r".*[pP]ath": ("/", "a", f"/{'x' * 4000}"),
    r".*[kK]ey": ("k", "kubernetes.io/hostname", LABEL, KEY),
    r"image": ("x", f"registry.example.com:65535/{'i' * 200}@sha256:{'0' * 64}"),
    r"(container|host|target)?[pP]ort": (1, 80, 65535),
    r"operator": ("In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt", "Equal"),
    r"effect": ("NoSchedule", "PreferNoSchedule", "NoExecute"),
    r"whenUnsatisfiable": ("DoNotSchedule", "ScheduleAnyway"),
    # Each of these numbers is a number of pods.
    r"replicas|parallelism|completions|maxSurge|maxReplicas": (0, 1, 2),
}
"""Values that a field with such a name probably accepts. If there are any, other values are rare."""
LEFT_ALONE = {
    "apiVersion",
    "kind",
    "managedFields",
    "finalizers",
    "generateName",
    "namespace",
    "resourceVersion",
}

WEIGHTS = dict.fromkeys(("resources", "requests", "allocatable", "capacity"), 10) | {
    "spec": 5,
    "containers": 5,
}
"""Common prefixes of names that are computed from other names."""

Path = tuple[str | int, ...]


class Extremes:
    def __init__(self, chance):
        self.chance = chance

    def spots(self, tree, resource, root, count) -> list[Path]:
        """Set fields at a number of places below ``root`` of the tree. Returns the places."""
        module, _, name = resource.type_reference.partition(":")
        package = "/".join(module.rpartition(".")[2].rsplit("_", 1))
        fields = [
            field for field in fields_of(package, name) if (field.json == "status") is (root == "status")
        ]
        return [path for _ in range(count) if (path := self._set(tree, fields, ()))]

    def _set(self, tree, fields, path) -> Path:
        fields = [field for field in fields if field.json not in LEFT_ALONE]
        if not fields:
            return ()
        (field,) = self.chance.choices(fields, [WEIGHTS.get(field.json, 1) for field in fields])
        known = tree.get(field.json)
        inner = field.type
        path = (*path, field.json)
        if inner.is_struct and "map" not in inner.wrappers and len(path) < 9:
            below = fields_of(inner.package, inner.name)
            if isinstance(known, dict) or ("[]" not in inner.wrappers and self.chance.random() < 0.6):
                if not isinstance(known, dict):
                    tree[field.json] = {}
                return self._set(tree[field.json], below, path) or path
            if (
                isinstance(known, list)
                and known
                and isinstance(known[0], dict)
                and self.chance.random() < 0.8
            ):
                index = self.chance.randrange(len(known))
                return self._set(known[index], below, (*path, index)) or path
        tree[field.json] = self.value(field, inner.wrappers, len(path))
        return path

    def value(self, field: SchemaField, wrappers, depth):
        chance = self.chance
        if wrappers:
            rest = wrappers[1:]
            if wrappers[0] == "*":
                return None if chance.random() < 0.05 else self.value(field, rest, depth)
            if wrappers[0] == "[]" and field.type.name == "byte":
                return chance.choice(("", "AA==", "/" * 4000))
            many = 100 if depth < 4 else 2
            count = chance.choice((0, 1, 1, 1, 2, 3, many))
            if wrappers[0] == "[]":
                return [self.value(field, rest, depth + 1) for _ in range(count)]
            keys = ["cpu", "memory", "pods", "a", LABEL, KEY, *(f"k{i}" for i in range(count))]
            return {key: self.value(field, rest, depth + 1) for key in chance.sample(keys, count)}
        if field.type.is_struct:
            return self.struct(field.type, depth)
        if field.enum:
            return chance.choice(field.enum)
        for pattern, values in BY_NAME.items():
            if re.fullmatch(pattern, field.json) and chance.random() < 0.9:
                likely = [each for each in values if isinstance(each, str) is (field.type.name == "string")]
                if likely:
                    return chance.choice(likely)
        return chance.choice(SCALARS[field.type.name])

    def struct(self, type_: GoType, depth):
        made = {}
        for field in fields_of(type_.package, type_.name):
            wanted = field.presence.endswith("-always") or self.chance.random() < 0.5 / depth
            if wanted and field.json not in LEFT_ALONE and depth < 12:
                made[field.json] = self.value(field, field.type.wrappers, depth + 1)
        return made

    def repair(self, tree, base, spots: list[Path], complaints: list[str]) -> None:
        """Remove the values of the fields in the complaints, or at some other place."""
        done = False
        for complaint in complaints:
            field = parse(complaint)
            for spot in tuple(spots):
                if field[: len(spot)] == spot and len(field) > len(spot) and prune(tree, spot, field):
                    done = True
                elif spot[: len(field)] == field or field[: len(spot)] == spot:
                    spots.remove(spot)
                    restore(tree, base, spot)
                    done = True
        if not done and spots:
            restore(tree, base, spots.pop(self.chance.randrange(len(spots))))


def parse(field: str) -> Path:
    """``spec.ports[0].name`` and ``limits[cpu]`` as keys and indices."""
    parts = re.findall(r"\[([^\]]*)\]|([^.\[\]]+)", field)
    return tuple(int(key) if key.isdigit() else key or name for key, name in parts)


def step(tree, key):
    try:
        return tree[key]
    except KeyError, IndexError, TypeError:
        return None


def prune(tree, spot: Path, field: Path) -> bool:
    """Delete the named field from the value at the place. Returns False if only the whole value can be
    deleted.
    """
    for key in spot:
        tree = step(tree, key)
    parent = None
    for key in field[len(spot) :]:
        if step(tree, key) is None:
            break
        parent, last, tree = tree, key, tree[key]
    if parent is None or isinstance(parent, str):
        return False
    del parent[last]
    return True


def restore(tree, base, spot: Path) -> None:
    """Restore the value that the place has in the base."""
    for key in spot[:-1]:
        tree, base = step(tree, key), step(base, key)
        if not isinstance(tree, dict | list):
            return
    was = step(base, spot[-1])
    if was is not None:
        tree[spot[-1]] = deepcopy(was)
    elif isinstance(tree, dict):
        tree.pop(spot[-1], None)


def least(resource):
    """The minimal valid object of a resource, and its minimal status. None for a resource that is not
    stored.
    """
    row = TABLE_OF_ROWS.get((resource.group, resource.version, resource.plural))
    return None if row is None else (deepcopy(row.tree), deepcopy(row.status))
