"""ImageLocality: prefers nodes that already have the pod's images, especially large and widespread images."""

from typing import Final

import numpy as np

from kube.scheduler.cache.columns import Ints, RowView
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.status import MAX_NODE_SCORE

_MB: Final = 1024 * 1024
MIN_THRESHOLD: Final = 23 * _MB
MAX_CONTAINER_THRESHOLD: Final = 1000 * _MB


class ImageLocality(VectorPlugin):
    name = "ImageLocality"

    def score_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints | None:  # noqa: ARG002  # required by the interface
        columns = view.columns
        highest = MAX_CONTAINER_THRESHOLD * len(pod.facts.images)
        sums: Ints | None = None
        for name in pod.facts.images:
            image = columns.images.get(name)
            if image is None:
                continue
            if sums is None:
                sums = np.zeros(columns.size, np.int64)
            # Divide before multiplying by the image size, to round as kube-scheduler does.
            spread = len(image.rows) / columns.count
            size = min(max(int(float(image.size) * spread), 0), highest)
            sums[np.fromiter(image.rows, np.int64, len(image.rows))] += size
        if sums is None:
            return None
        clipped = np.clip(sums[view.rows], MIN_THRESHOLD, highest)
        scores: Ints = MAX_NODE_SCORE * (clipped - MIN_THRESHOLD) // (highest - MIN_THRESHOLD)
        return scores
