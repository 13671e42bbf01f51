"""Models an nftables table and computes the commands that change it from one state to another. Does no I/O."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

import msgspec

from kube.apimachinery.meta.struct import EMPTY_MAP


class NftablesSet(msgspec.Struct, frozen=True):
    """A named set, or a map if the type has a colon: ``ipv4_addr : verdict``.

    ``elements`` maps each key to its value. In a plain set, all values are empty strings.
    """

    type: str
    elements: Mapping[str, str] = EMPTY_MAP


class Chain(msgspec.Struct, frozen=True):
    """An nftables chain. For a base chain, ``hook`` is its declaration, such as ``type filter hook forward
    priority 0;``.
    """

    rules: tuple[str, ...] = ()
    hook: str = ""


class Table(msgspec.Struct, frozen=True):
    """An nftables table with its named sets and chains. Updates must not change the type of an existing set
    or the hook of an existing chain.
    """

    sets: Mapping[str, NftablesSet] = EMPTY_MAP
    chains: Mapping[str, Chain] = EMPTY_MAP


EMPTY: Final = Table()


def replace_table_script(name: str, table: Table) -> str:
    """Returns the commands that replace a table's entire content. ``name`` starts with the address family."""
    return f"add table {name}\ndelete table {name}\nadd table {name}\n{build_table_update_script(name, EMPTY, table)}"


def build_table_update_script(name: str, old: Table, new: Table) -> str:
    """Returns the commands that turn ``old`` into ``new`` in one transaction, or an empty string if they are
    equal.

    Objects are created before they are used and deleted after their last reference. Sets and chains that are
    the same Python object in both tables are skipped without comparison.
    """
    return "".join(f"{command}\n" for command in _iter_update_commands(name, old, new))


def _iter_update_commands(table: str, old: Table, new: Table) -> Iterator[str]:
    changed_sets = {key: (old.sets.get(key), new.sets.get(key)) for key in _changed_keys(old.sets, new.sets)}
    changed_chains = {
        key: (old.chains.get(key), new.chains.get(key)) for key in _changed_keys(old.chains, new.chains)
    }
    for key, (before, after) in changed_sets.items():
        if before is None and after is not None:
            yield f"add {_set_or_map_keyword(after)} {table} {key} {{ type {after.type}; }}"
    for key, (had, has) in changed_chains.items():
        if had is None and has is not None:
            yield f"add chain {table} {key}" + (f" {{ {has.hook} }}" if has.hook else "")
    for key, (before, after) in changed_sets.items():
        if before is not None:
            kept = EMPTY_MAP if after is None else after.elements
            gone = [each for each, value in before.elements.items() if kept.get(each) != value]
            yield from _iter_nft_set_element_commands("delete", table, key, gone)
    for key, (had, has) in changed_chains.items():
        if had is not None:
            yield f"flush chain {table} {key}"
        if has is not None:
            yield from (f"add rule {table} {key} {rule}" for rule in has.rules)
    for key, (before, after) in changed_sets.items():
        if after is not None:
            known = EMPTY_MAP if before is None else before.elements
            added = [
                f"{each} : {value}" if value else each
                for each, value in after.elements.items()
                if known.get(each) != value
            ]
            yield from _iter_nft_set_element_commands("add", table, key, added)
    yield from (f"delete chain {table} {key}" for key, (_, has) in changed_chains.items() if has is None)
    for key, (before, after) in changed_sets.items():
        if before is not None and after is None:
            yield f"delete {_set_or_map_keyword(before)} {table} {key}"


def _changed_keys(old: Mapping[str, object], new: Mapping[str, object]) -> Iterable[str]:
    """Returns the keys whose values differ between ``old`` and ``new``."""
    names = {**old, **new}
    return [
        name
        for name in names
        if (before := old.get(name)) is not (after := new.get(name)) and before != after
    ]


def _set_or_map_keyword(named: NftablesSet) -> str:
    return "map" if ":" in named.type else "set"


def _iter_nft_set_element_commands(verb: str, table: str, key: str, elements: list[str]) -> Iterator[str]:
    if elements:
        yield f"{verb} element {table} {key} {{ {', '.join(elements)} }}"
