"""Caches every node's filter and score results, for pods with the same scheduling requirements.

The first evaluation runs every plugin on all nodes. Later updates cover only the nodes that changed, unless a
plugin reports that a change affects other nodes too.
"""

import random
from collections.abc import Iterable, Sequence
from typing import Final

import numpy as np
from msgspec.structs import replace

from kube.scheduler.best_rows import REJECTED_NODE_SCORE, BestNodeTracker
from kube.scheduler.cache.columns import Bools, Change, Ints, NodeColumns, RowView, array_max, array_min
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.diagnosis import Diagnosis, diagnose_node_rejections
from kube.scheduler.framework.interface import VectorPlugin, require_scores_in_range
from kube.scheduler.framework.runtime import Framework
from kube.scheduler.framework.selection import WeightedScorePlugin
from kube.scheduler.framework.status import unresolvable
from kube.scheduler.row_answers import NodeScoreCache

_MAX_INCREMENTAL_NODES: Final = 24
"""If more nodes than this have changed, re-evaluating all nodes at once is faster."""


class NodeFilterScoreResults:
    """The filter and score results that a set of equivalent pods share. They cover all nodes, unless
    PreFilter narrowed the nodes down.
    """

    def __init__(
        self,
        framework: Framework,
        columns: NodeColumns,
        pod: PodInfo,
        state: CycleState,
        *,
        only: Ints | None = None,
        narrowing: Sequence[str] = (),
    ) -> None:
        self._framework = framework
        self._columns = columns
        self._structure = columns.structure
        self._position = columns.change_log_position
        self.pod = pod
        self.state = state
        self._only = only
        """The sorted indexes of the candidate nodes, if PreFilter plugins limited them."""
        self._has_choice = only is None or len(only) > 1
        """As upstream, a single candidate, such as the node of a DaemonSet's pod, is chosen without scores."""
        self._narrowing = narrowing
        """The names of the PreFilter plugins that limited the candidates."""
        self._is_stale = False
        """Whether ``feasible`` and ``total`` are out of date."""
        self._reasons: Diagnosis | None = None
        """The cached result of ``diagnose``, cleared on each change."""
        filters = self._filters = framework.get_active_filters(state.skip_filter)
        view = self._view = RowView.for_all_nodes(columns) if only is None else RowView(columns, only)
        fits: Bools = columns.valid[view.rows].copy()
        self._exclude_rejected_nodes(fits, filters.static)
        self._static_fits = fits
        self._evaluate_all_nodes()

    @property
    def is_limited_to_node_subset(self) -> bool:
        return self._only is not None

    @property
    def feasible_node_mask(self) -> Bools:
        """Whether the pod fits, for each node."""
        self._recompute_if_stale()
        return self._feasible

    @property
    def total(self) -> Ints:
        """The weighted score of each node, or ``REJECTED_NODE_SCORE`` if the pod does not fit there."""
        self._recompute_if_stale()
        self._score_single_candidate()
        return self._total

    def _score_single_candidate(self) -> None:
        if not self._has_choice and not self._scored:
            self._compute_total_scores()

    def _recompute_if_stale(self) -> None:
        if self._is_stale:
            self._is_stale = False
            self._apply_pod_dependent_filters()
            self._compute_total_scores()

    def try_apply_cache_changes(self) -> bool:
        """Updates the filter and score results with the latest changes to the scheduler cache. Returns False
        if the results must be recomputed from scratch instead.
        """
        columns = self._columns
        changes = (
            columns.changes_since_log_position(self._position)
            if columns.structure == self._structure
            else None
        )
        if changes is None:
            return False
        if not changes:
            return True
        self._position += len(changes)
        self._reasons = None
        reaches_far = bool(self._filters.extensions) and self._notify_plugins_of_pod_changes(changes)
        rows = {change[0] for change in changes}
        if len(rows) > _MAX_INCREMENTAL_NODES:
            self._evaluate_all_nodes()
        elif self._best is not None:
            if reaches_far:
                self._best.clear_node_restriction()
            for row in rows:
                self._refresh_node_ranking(row, self._best)
            self._is_stale = True
        else:
            is_stale = reaches_far
            for row in rows:
                is_stale |= self._reevaluate_node(row, reaches_far=reaches_far)
            if reaches_far:
                self._apply_pod_dependent_filters()
            if is_stale:
                self._compute_total_scores()
        return True

    def _notify_plugins_of_pod_changes(self, changes: Iterable[Change]) -> bool:
        """Reports added and removed pods to the plugins that count pods across nodes. Returns True if a
        change may affect more than the pod's own node.
        """
        reaches_far = False
        for row, pod, sign in changes:
            if pod is not None:
                for plugin in self._filters.extensions:
                    report = plugin.add_pod if sign > 0 else plugin.remove_pod
                    reaches_far |= report(self.state, self.pod, pod, row)
        return reaches_far

    # Evaluating all nodes

    def _evaluate_all_nodes(self) -> None:
        """Re-evaluates all nodes, skipping the plugins that don't depend on assigned pods."""
        self._row_fits = fits = self._static_fits.copy()
        self._exclude_rejected_nodes(fits, self._filters.by_row)
        self._scored = self._is_stale = False
        self._apply_pod_dependent_filters()
        if self._has_choice:
            self._compute_total_scores()
        self._best = None
        """Tracks the highest-scoring nodes. Filters such as inter-pod affinity then check only those."""
        # Tracking works only if a node's score does not depend on which other nodes are feasible.
        if self._scored and self._only is None and not self._normalized and not self._reaching_scorers:
            self._best = BestNodeTracker(self._base, self._row_fits)
            self._answers = NodeScoreCache(
                self._columns, self.pod, self.state, self._filters.by_row, self._dynamic
            )

    def _exclude_rejected_nodes(self, fits: Bools, plugins: Iterable[VectorPlugin]) -> None:
        for plugin in plugins:
            rejected = plugin.filter_all(self.state, self.pod, self._view)
            if rejected is not None:
                fits &= rejected == 0 if rejected.dtype != np.bool_ else ~rejected

    def _apply_pod_dependent_filters(self) -> None:
        self._feasible = self._row_fits
        if self._filters.by_pods:
            self._feasible = self._row_fits.copy()
            self._exclude_rejected_nodes(self._feasible, self._filters.by_pods)

    def _compute_total_scores(self) -> None:
        feasible = self._feasible
        fitting = np.count_nonzero(feasible)  # count_nonzero() is five times as fast as any() or all()
        if not fitting:
            self._total: Ints = np.full(len(feasible), REJECTED_NODE_SCORE, np.int64)
            return
        if not self._scored:
            self._compute_unnormalized_scores()
        total = self._base + self._constant
        for scorer, scores in self._normalized:
            self._add_normalized_scores(total, feasible, scorer, scores[feasible])
        if self._reaching_scorers:
            is_all = self._only is None and fitting == len(feasible)
            chosen = slice(0, len(feasible)) if is_all else feasible
            view = self._view if is_all else RowView(self._columns, self.feasible_node_indexes())
            for scorer in self._reaching_scorers:
                self._add_normalized_scores(
                    total, chosen, scorer, scorer.plugin.score_all(self.state, self.pod, view)
                )
        if fitting < len(feasible):
            np.putmask(total, ~feasible, REJECTED_NODE_SCORE)
        self._total = total

    def _compute_unnormalized_scores(self) -> None:
        """Computes the scores that do not depend on which other nodes are feasible."""
        self._framework.run_pre_score(self.state, self.pod)
        skipped = self.state.skip_score
        self._constant = 0
        self._static: Ints | None = None
        self._dynamic: list[WeightedScorePlugin] = []
        self._normalized: list[tuple[WeightedScorePlugin, Ints]] = []
        self._reaching_scorers: list[WeightedScorePlugin] = []
        base: Ints | None = None
        for scorer in self._framework.scorers:
            name = scorer.plugin.name
            if name in skipped:
                continue
            if name in self._filters.names:
                self._reaching_scorers.append(scorer)
                continue
            scores = scorer.plugin.score_all(self.state, self.pod, self._view)
            if scorer.normalize is not None:
                if scores is None or not scores.any():
                    self._constant += scorer.of_zeros
                else:
                    self._normalized.append((scorer, scores))
            elif scorer.plugin.reads_pods:
                self._dynamic.append(scorer)
                if scores is not None:
                    weighed = scores if scorer.weight == 1 else scores * scorer.weight
                    base = weighed if base is None else base + weighed
            elif scores is not None:
                weighed = scores * scorer.weight
                self._static = weighed if self._static is None else self._static + weighed
        if self._static is not None:
            base = self._static.copy() if base is None else base + self._static
        self._base = np.zeros(self._view.size, np.int64) if base is None else base
        self._scored = True

    def _add_normalized_scores(
        self, total: Ints, chosen: Bools | slice, scorer: WeightedScorePlugin, scores: Ints | None
    ) -> None:
        """Normalizes and weights one plugin's ``scores``, and adds them to ``total``. ``chosen`` selects the
        feasible nodes.
        """
        if scores is None:
            total += scorer.of_zeros
            return
        normalized = scores if scorer.normalize is None else scorer.normalize(scores)
        if len(normalized):
            require_scores_in_range(scorer.plugin.name, array_min(normalized), array_max(normalized))
        total[chosen] += normalized * scorer.weight

    # Evaluating one node

    def _reevaluate_node(self, row: int, *, reaches_far: bool) -> bool:
        """Re-evaluates the node at index ``row``. Returns whether all nodes' total scores must be recomputed.

        Set ``reaches_far`` if the change affects other nodes. The filters that count pods are then
        skipped, and the caller must rerun them on all nodes.
        """
        fits = self._static_fits.item(row) and not self._is_node_rejected(self._filters.by_row, row)
        before = 0
        if fits and self._scored:
            before = self._base.item(row)
            self._refresh_score(row)
        if self._filters.by_pods:
            self._row_fits[row] = fits
            if reaches_far:
                return True
            fits = fits and not self._is_node_rejected(self._filters.by_pods, row)
        changed = fits is not self._feasible.item(row)
        if changed:
            self._feasible[row] = fits
        if not self._scored:
            return fits
        if self._reaching_scorers or changed or any(each.plugin.reads_pods for each, _ in self._normalized):
            return True
        if fits:
            self._total[row] += self._base.item(row) - before
        return False

    def _refresh_node_ranking(self, row: int, best: BestNodeTracker) -> None:
        before = self._base.item(row) if self._row_fits.item(row) else REJECTED_NODE_SCORE
        score = self._answers.get_score(row) if self._static_fits.item(row) else REJECTED_NODE_SCORE
        self._row_fits[row] = score != REJECTED_NODE_SCORE
        if score != REJECTED_NODE_SCORE:
            if self._static is not None:
                score += self._static.item(row)
            self._base[row] = score
        best.on_score_changed(row, before, score)

    def _is_node_rejected(self, plugins: Iterable[VectorPlugin], row: int) -> bool:
        for plugin in plugins:  # noqa: SIM110  # any() takes twice as long
            if plugin.filter_row(self.state, self.pod, self._columns, row):
                return True
        return False

    def _passes_cross_node_filters(self, row: int) -> bool:
        return not self._is_node_rejected(self._filters.by_pods, row)

    def _refresh_score(self, row: int) -> None:
        pod, columns, state = self.pod, self._columns, self.state
        base = self._static.item(row) if self._static is not None else 0
        for scorer in self._dynamic:
            base += scorer.weight * scorer.plugin.score_row(state, pod, columns, row)
        for scorer, scores in self._normalized:
            if scorer.plugin.reads_pods:
                scores[row] = scorer.plugin.score_row(state, pod, columns, row)
        self._base[row] = base

    # Results

    def pod_fits_node(self, node: str) -> bool:
        row = self._columns.row_of.get(node)
        return row is not None and row in self.feasible_node_indexes()

    def best_node_indexes(self) -> Ints:
        """Returns the indexes of the nodes with the highest score, in ascending order. The result is empty if
        the pod fits nowhere.
        """
        if not self._has_choice:
            return self.feasible_node_indexes()
        total = self.total
        highest = array_max(total) if len(total) else REJECTED_NODE_SCORE
        if highest == REJECTED_NODE_SCORE:
            return total[:0]
        found: Ints = (total == highest).nonzero()[0]
        return found if self._only is None else self._only[found]

    def pick_best_node(self, rng: random.Random) -> int | None:
        """Returns the index of a random node among those with the highest score, or None if the pod fits nowhere."""
        if self._best is not None:
            row = self._best.pick_random_best_node(
                rng, self._passes_cross_node_filters if self._filters.by_pods else None
            )
            if row is not None:
                return row
        rows = self.best_node_indexes()
        if not len(rows):
            return None
        if self._best is not None:
            self._best.restrict_to_nodes(rows)
        return rows.item(int(rng.random() * len(rows)))

    def diagnose(self) -> Diagnosis:
        """Returns the first plugin that rejects each node, and its reason. The result is cached, because many
        equivalent pods may be pending.
        """
        if self._reasons is None:
            self._reasons = self._diagnose_rejected_nodes()
        own = [*self._reasons.rejections]  # copied, because callers append to the list
        return replace(self._reasons, rejections=own)

    def _diagnose_rejected_nodes(self) -> Diagnosis:
        columns = self._columns
        rows = np.arange(columns.size) if self._only is None else self._only
        rows = rows[columns.valid[rows]]
        found = diagnose_node_rejections(self._filters.all, self.state, self.pod, columns, rows)
        if self._narrowing:
            names = " ".join(sorted(self._narrowing))
            found.absent = unresolvable(f"node(s) didn't satisfy plugin(s) [{names}]")
            found.unschedulable_plugins |= set(self._narrowing)
        return found

    def feasible_node_indexes(self) -> Ints:
        return (
            np.flatnonzero(self.feasible_node_mask)
            if self._only is None
            else self._only[self.feasible_node_mask]
        )

    def scores_by_plugin(self) -> dict[str, tuple[Ints, Ints]]:
        """Returns the raw and the normalized scores of each plugin, before weighting, for the feasible nodes."""
        self._score_single_candidate()
        rows = self.feasible_node_indexes()
        view = RowView(self._columns, rows)
        parts = {}
        for scorer in self._framework.scorers:
            if scorer.plugin.name not in self.state.skip_score:
                scores = scorer.plugin.score_all(self.state, self.pod, view)
                found = np.zeros(len(rows), np.int64) if scores is None else scores
                normalized = found if scorer.normalize is None else scorer.normalize(found.copy())
                parts[scorer.plugin.name] = found, normalized
        return parts
