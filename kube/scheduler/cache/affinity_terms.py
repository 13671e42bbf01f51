"""Parses the affinity and anti-affinity terms of pods, and indexes the terms of assigned pods by the labels
that they select.

A term selects pods by their labels and namespaces, and names a topology key. Semantics: AffinityTerm of
k8s.io/kube-scheduler/framework.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import chain
from typing import Final

import msgspec
from msgspec import Struct

from kube.api.types.core_v1 import Affinity, Namespace, Pod, PodAffinity, PodAffinityTerm, PodAntiAffinity
from kube.apimachinery.label_index import SelectorIndex
from kube.apimachinery.labels import NOTHING, Selector, SelectorError, from_label_selector
from kube.base.cache import LruCache
from kube.client.cache.lister import Lister

_CACHE_SIZE: Final = 4096

Key = tuple[str, bytes]
"""The cache key for a pod's affinity terms: (pod namespace, serialized terms). The namespace is "" if the
terms don't depend on it.
"""


class ParsedAffinityTerm(Struct, frozen=True):
    """A parsed affinity term. ``weight`` is 0 for a required term, and negative for preferred anti-affinity."""

    topology_key: str
    selector: Selector
    namespaces: frozenset[str]
    namespace_selector: Selector
    means_own_namespace: bool
    weight: int = 0


class PodAffinityTerms(Struct, frozen=True):
    """The terms of one pod: required affinity, required anti-affinity, and both kinds of preferences."""

    key: Key
    affinity: tuple[ParsedAffinityTerm, ...]
    anti_affinity: tuple[ParsedAffinityTerm, ...]
    preferred: tuple[ParsedAffinityTerm, ...]
    error: str = ""
    """The parse error, if the pod's affinity terms are invalid. Such a pod is not scheduled. If it already
    has a node, it still counts as one of that node's pods.
    """

    def __iter__(self) -> Iterator[ParsedAffinityTerm]:
        return chain(self.affinity, self.anti_affinity, self.preferred)


def _parse_term(term: PodAffinityTerm, namespace: str, weight: int = 0) -> ParsedAffinityTerm:
    """Parses a term. A term with neither namespaces nor a namespace selector applies to its pod's namespace."""
    means_own = not term.namespaces and term.namespace_selector is None
    return ParsedAffinityTerm(
        term.topology_key,
        from_label_selector(term.label_selector),
        frozenset((namespace,) if means_own else term.namespaces),
        from_label_selector(term.namespace_selector),
        means_own,
        weight,
    )


def _parse_affinity(
    affinity: PodAffinity | PodAntiAffinity | None, namespace: str, sign: int, errors: list[str]
) -> tuple[tuple[ParsedAffinityTerm, ...], tuple[ParsedAffinityTerm, ...]]:
    """Returns the required terms and the preferred terms. If a term has a malformed selector, its whole list
    is returned empty and a message is added to ``errors``.
    """
    if affinity is None:
        return (), ()

    def parse_terms(
        name: str, terms: Iterable[tuple[PodAffinityTerm, int]]
    ) -> tuple[ParsedAffinityTerm, ...]:
        try:
            return tuple(_parse_term(term, namespace, weight) for term, weight in terms)
        except SelectorError as error:
            errors.append(f"{name}{'Anti' if sign < 0 else ''}AffinityTerms: {error}")
            return ()

    required = affinity.required_during_scheduling_ignored_during_execution
    preferred = affinity.preferred_during_scheduling_ignored_during_execution
    return (
        parse_terms("required", [(each, 0) for each in required]),
        parse_terms("preferred", [(each.pod_affinity_term, sign * each.weight) for each in preferred]),
    )


class AssignedPodAffinityTerm(Struct, frozen=True, eq=False):
    """An affinity term of assigned pods. ``rows`` maps each node index to the number of the node's pods that
    have this term.
    """

    name: tuple[Key, int]
    """The term's unique ID: (``PodAffinityTerms.key``, the term's index among the pod's terms)."""
    term: ParsedAffinityTerm
    forbids: bool
    """Whether this is required anti-affinity."""
    rows: Mapping[int, int]


class AffinityTermIndex:
    """Caches the parsed affinity and anti-affinity terms of pods. For each term, it tracks the nodes that run
    pods with that term.
    """

    def __init__(self, watch_namespaces: Callable[[], Lister[Namespace]]) -> None:
        """``watch_namespaces`` is called when the first term with a namespace selector is seen."""
        self._parsed: LruCache[Key, PodAffinityTerms] = LruCache(_CACHE_SIZE, 4 << 20)
        self._last: tuple[Affinity, str, PodAffinityTerms] | None = None
        """Caches the last result of ``get_pod_terms``, because consecutive pods often come from the same template."""
        self._rows: dict[Key, dict[int, int]] = {}
        self.assigned: dict[tuple[Key, int], AssignedPodAffinityTerm] = {}
        """The affinity terms of assigned pods, by name."""
        self._index = SelectorIndex[tuple[Key, int]]()
        self._namespaces: Lister[Namespace] | None = None
        self._watch_namespaces = watch_namespaces

    def get_pod_terms(self, pod: Pod) -> PodAffinityTerms | None:
        """Returns the pod's parsed terms, or None if it has no terms."""
        affinity = pod.spec.affinity
        if affinity is None or (affinity.pod_affinity is None and affinity.pod_anti_affinity is None):
            return None
        namespace = pod.metadata.namespace
        last = self._last
        if last is not None and last[0] is affinity and last[1] == namespace:
            return last[2]
        terms = self._get_or_parse_terms(affinity, namespace)
        self._last = affinity, namespace, terms
        return terms

    def _get_or_parse_terms(self, affinity: Affinity, namespace: str) -> PodAffinityTerms:
        key = (namespace, msgspec.msgpack.encode((affinity.pod_affinity, affinity.pod_anti_affinity)))
        terms = self._parsed.get(key)
        if terms is not None:
            self._parsed.move_to_end(key)
            return terms
        errors: list[str] = []
        required, preferred = _parse_affinity(affinity.pod_affinity, namespace, 1, errors)
        forbidden, disliked = _parse_affinity(affinity.pod_anti_affinity, namespace, -1, errors)
        every = (*required, *forbidden, *preferred, *disliked)
        means_own = any(each.means_own_namespace for each in every)
        terms = PodAffinityTerms(
            key if means_own else ("", key[1]), required, forbidden, preferred + disliked, ", ".join(errors)
        )
        self._parsed[key] = terms
        if self._namespaces is None and any(each.namespace_selector.requirements for each in every):
            self._namespaces = self._watch_namespaces()
        return terms

    # Matching pods against affinity terms

    @property
    def namespaces_resource_version(self) -> str:
        """A resourceVersion that changes whenever a namespace changes. It is empty until some affinity term
        has a namespace selector, because namespaces are not watched before then.
        """
        return "" if self._namespaces is None else self._namespaces.resource_version

    def matches_namespace(self, term: ParsedAffinityTerm, namespace: str) -> bool:
        if namespace in term.namespaces:
            return True
        selector = term.namespace_selector
        if not selector.requirements or self._namespaces is None:
            return selector.selectable
        found = self._namespaces.get("", namespace)
        return selector.matches({} if found is None else found.metadata.labels)

    def matches_pod(self, term: ParsedAffinityTerm, pod: Pod) -> bool:
        metadata = pod.metadata
        return term.selector.matches(metadata.labels) and self.matches_namespace(term, metadata.namespace)

    def all_terms_match_pod(self, terms: Iterable[ParsedAffinityTerm], pod: Pod) -> bool:
        for term in terms:  # noqa: SIM110  # all() takes twice as long
            if not self.matches_pod(term, pod):
                return False
        return True

    # Terms of assigned pods

    def clear(self) -> None:
        """Clears the index of assigned pods' terms."""
        self._rows.clear()
        self.assigned.clear()
        self._index = SelectorIndex()

    def update_pod_count(self, row: int, pod: Pod, sign: int) -> None:
        terms = self.get_pod_terms(pod)
        if terms is None:
            return
        rows = self._rows.get(terms.key)
        if rows is None:
            rows = self._rows[terms.key] = {}
            for placed in _iter_assigned_terms(terms, rows):
                self.assigned[placed.name] = placed
                self._index.put(placed.name, placed.term.selector)
        number = rows.get(row, 0) + sign
        if number:
            rows[row] = number
            return
        del rows[row]
        if not rows:
            del self._rows[terms.key]
            for placed in _iter_assigned_terms(terms, rows):
                del self.assigned[placed.name]
                self._index.discard(placed.name)

    def terms_matching_pod(self, pod: Pod) -> list[AssignedPodAffinityTerm]:
        if not self.assigned:
            return []
        candidates = [self.assigned[name] for name in self._index.find_candidates(pod.metadata.labels)]
        return [placed for placed in candidates if self.matches_pod(placed.term, pod)]


def _iter_assigned_terms(
    terms: PodAffinityTerms, rows: Mapping[int, int]
) -> Iterator[AssignedPodAffinityTerm]:
    """Yields a pod's terms, except those whose selector matches nothing."""
    forbidding = range(len(terms.affinity), len(terms.affinity) + len(terms.anti_affinity))
    for number, term in enumerate(terms):
        if term.selector != NOTHING:
            yield AssignedPodAffinityTerm((terms.key, number), term, number in forbidding, rows)
