"""Counts of matching pods per topology domain, which InterPodAffinity keeps for each set of equivalent pending pods."""

from collections.abc import Iterable, Mapping
from functools import partial
from typing import Final

import numpy as np

from kube.api.types.core_v1 import Pod
from kube.scheduler.cache.affinity_terms import Key, ParsedAffinityTerm, PodAffinityTerms
from kube.scheduler.cache.columns import Ints, NodeColumns
from kube.scheduler.cache.labels import LabelColumn

_UNREACHABLE_DOMAIN_SIZE: Final = 1 << 40


class TopologyDomainCounts:
    """Holds one count per topology domain, such as per zone."""

    def __init__(self, column: LabelColumn, reach: int) -> None:
        self._column = column
        self._reach = reach
        """``add`` always returns False for a domain with fewer nodes than this."""
        self.of_row: Ints = column.codes
        self.numbers: Ints = np.zeros(len(column.values), np.int64)
        """The count of each domain. Domain 0 holds the nodes without the topology label, and stays at 0."""

    def add(self, row: int, number: int) -> bool:
        """Adds ``number`` to the count of the domain that contains the node at index ``row``. Returns whether
        that affects other nodes.
        """
        domain = self.of_row.item(row)
        if not domain:
            return False
        before = self.numbers.item(domain)
        after = self.numbers[domain] = before + number
        return (not before or not after) and self._column.sizes[domain] >= self._reach

    def add_weighted_pod_counts(self, rows: Mapping[int, int], weight: int) -> None:
        """Adds ``weight`` times each node's pod count to that node's topology domain. ``rows`` maps node
        indexes to pod counts.
        """
        size = len(rows)
        domains = self.of_row[np.fromiter(rows, np.int64, size)]
        np.add.at(self.numbers, domains, np.fromiter(rows.values(), np.int64, size) * weight)
        self.numbers[0] = 0


Contribution = tuple[TopologyDomainCounts, int]
"""The effect of one matching pod: (the per-domain counts to update, the amount to add)."""


class AffinityCounts:
    """The per-domain counts of existing pods that matter for a pending pod's affinity and anti-affinity. They
    are computed once and then updated as pods are added or removed.
    """

    def __init__(
        self, columns: NodeColumns, pod: Pod, *, hard_weight: int, ignores_preferences_of_others: bool
    ) -> None:
        self._columns = columns
        self._known = known = columns.affinity
        self.wanted: dict[str, TopologyDomainCounts] = {}
        """Counts the pods that match all required affinity terms, by topology key."""
        self.unwanted: dict[str, TopologyDomainCounts] = {}
        """Counts the pods that match a required anti-affinity term."""
        self.hostile: dict[str, TopologyDomainCounts] = {}
        """Counts the existing pods whose required anti-affinity matches the pod being scheduled."""
        self.liked: dict[str, TopologyDomainCounts] = {}
        """The summed weights of the matching preferred (anti-)affinity terms, by topology key."""
        self._of_selected: list[tuple[tuple[ParsedAffinityTerm, ...], list[Contribution]]] = []
        """Pairs of (terms of the pending pod, counters). An existing pod adds to the counters if it matches
        all the terms.
        """
        self._of_owners: dict[Key, list[Contribution]] = {}
        """The counters that an existing pod adds to because its own terms match the pending pod. The key
        identifies that pod's terms.
        """
        terms = known.get_pod_terms(pod)
        self._matches_itself = terms is not None and known.all_terms_match_pod(terms.affinity, pod)
        if terms is not None:
            self._count_pods_matching_own_terms(terms)
        ignores = ignores_preferences_of_others and not (terms and terms.preferred)
        for each in known.terms_matching_pod(pod):
            weight = 1 if each.forbids else 0 if ignores else each.term.weight or hard_weight
            if weight:
                share = self._domain_counts_and_weight(
                    self.hostile if each.forbids else self.liked, each.term, weight
                )
                share[0].add_weighted_pod_counts(each.rows, weight)
                self._of_owners.setdefault(each.name[0], []).append(share)

    @property
    def only_pod_matching_own_affinity(self) -> bool:
        """Whether the pod matches its own required affinity and no existing pod does. Such a pod may go to
        any node that has the topology keys.
        """
        return self._matches_itself and not any(each.numbers.any() for each in self.wanted.values())

    def _domain_counts_and_weight(
        self, by_key: dict[str, TopologyDomainCounts], term: ParsedAffinityTerm, weight: int = 1
    ) -> Contribution:
        key = term.topology_key
        if key not in by_key:
            # How many nodes must a domain have before a pod in it affects other nodes?
            # - Required affinity: 1. The first matching pod affects all nodes (see
            #   ``only_pod_matching_own_affinity``).
            # - Required anti-affinity: 2. A pod affects only its own domain.
            reach = 1 if by_key is self.wanted else _UNREACHABLE_DOMAIN_SIZE if by_key is self.liked else 2
            by_key[key] = TopologyDomainCounts(self._columns.labels.column(key), reach)
        return by_key[key], weight

    def _count_pods_matching_own_terms(self, terms: PodAffinityTerms) -> None:
        selected = self._of_selected
        if terms.affinity:
            by_key = {each.topology_key: each for each in terms.affinity}
            selected.append(
                (
                    terms.affinity,
                    [self._domain_counts_and_weight(self.wanted, each) for each in by_key.values()],
                )
            )
        selected += [
            ((each,), [self._domain_counts_and_weight(self.unwanted, each)]) for each in terms.anti_affinity
        ]
        selected += [
            ((each,), [self._domain_counts_and_weight(self.liked, each, each.weight)])
            for each in terms.preferred
        ]
        for selecting, shares in selected:
            for rows in self._matching_pod_counts_by_node(selecting):
                for domains, weight in shares:
                    domains.add_weighted_pod_counts(rows, weight)

    def _matching_pod_counts_by_node(
        self, terms: tuple[ParsedAffinityTerm, ...]
    ) -> Iterable[Mapping[int, int]]:
        """Finds the groups of pods that match all of the affinity ``terms``, and yields ``{node index: pod
        count}`` for each group.
        """
        first, groups = terms[0], self._columns.groups
        names = groups.namespaces if first.namespace_selector.selectable else first.namespaces
        for namespace in names:
            if self._known.matches_namespace(first, namespace):
                yield from groups.matching_pod_counts_by_node(
                    namespace, first.selector, partial(self._known.all_terms_match_pod, terms)
                )

    def update_for_pod(self, pod: Pod, row: int, number: int) -> bool:
        """Updates the counts for a pod that was added to (``number`` is 1) or removed from (-1) the node at
        index ``row``. Returns whether other nodes are affected too.
        """
        reaches_far = False
        for terms, shares in self._of_selected:
            if self._known.all_terms_match_pod(terms, pod):
                for domains, weight in shares:
                    reaches_far |= domains.add(row, number * weight)
        if self._of_owners and (own := self._known.get_pod_terms(pod)) is not None:
            for domains, weight in self._of_owners.get(own.key, ()):
                reaches_far |= domains.add(row, number * weight)
        return reaches_far
