"""Picks one of the highest-scoring nodes, without scanning all nodes for every pod."""

import random
from collections.abc import Callable
from typing import Final

import numpy as np

from kube.scheduler.cache.columns import Bools, Ints

REJECTED_NODE_SCORE: Final = -1
"""The score of a node where the pod does not fit."""
_MAX_RANDOM_DRAWS: Final = 16


class BestNodeTracker:
    """Tracks the indexes of the highest-scoring nodes. ``scores`` and ``fits`` have one entry per node. The
    caller updates these arrays, and must call ``on_score_changed`` after each update.
    """

    def __init__(self, scores: Ints, fits: Bools) -> None:
        self._scores = scores
        self._fits = fits
        self._highest = REJECTED_NODE_SCORE
        self._rows: Ints | None = None
        """The indexes of the highest-scoring nodes. The array may also hold nodes whose score has since
        dropped. It is None if it must be recomputed.
        """
        self._is_narrow = False

    def on_score_changed(self, row: int, before: int, score: int) -> None:
        """Updates the list of highest-scoring nodes after a node's score changed. ``row`` is the node's
        index, and ``before`` its old score.
        """
        rows = self._rows
        # A node whose score did not rise can't newly be among the best. The exception is after
        # ``restrict_to_nodes`` (``_is_narrow``), when the node may just have become eligible.
        if rows is None or score < self._highest or (score <= before and not self._is_narrow):
            return
        if score > self._highest:
            self._highest, self._rows = score, np.array([row])
        elif not (rows == row).any():
            self._rows = np.append(rows, row)

    def restrict_to_nodes(self, rows: Ints) -> None:
        """Picks only among the node indexes in ``rows``, until ``clear_node_restriction`` is called.

        Pass the highest-scoring nodes on which the pod fits.
        """
        self._highest, self._rows, self._is_narrow = self._scores.item(rows.item(0)), rows, True

    def clear_node_restriction(self) -> None:
        """Makes all nodes candidates again after ``restrict_to_nodes``."""
        if self._is_narrow:
            self._rows, self._is_narrow = None, False

    def pick_random_best_node(
        self, rng: random.Random, is_allowed: Callable[[int], bool] | None
    ) -> int | None:
        """Returns the index of a random node that has the highest score and passes ``is_allowed``. If
        ``is_allowed`` is None, all nodes are allowed.

        Returns None if a few random draws find no such node. Allowed nodes with a lower score may still
        exist.
        """
        rows, scores, fits = self._rows, self._scores, self._fits
        if rows is None:
            rows = self._rows = self._find_best_nodes()
        number = len(rows)
        for _ in range(_MAX_RANDOM_DRAWS if number else 0):
            row = rows.item(int(rng.random() * number))
            if (
                scores.item(row) == self._highest
                and fits.item(row)
                and (is_allowed is None or is_allowed(row))
            ):
                return row
        self._rows, self._is_narrow = None, False
        return None

    def _find_best_nodes(self) -> Ints:
        scores = self._scores.copy()
        np.putmask(scores, ~self._fits, REJECTED_NODE_SCORE)
        self._highest = scores.max(initial=REJECTED_NODE_SCORE).item()
        found: Ints = (scores == self._highest).nonzero()[0]
        return found if self._highest != REJECTED_NODE_SCORE else found[:0]
