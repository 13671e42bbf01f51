"""The images on the nodes: for each image name, its size and the nodes that have it.

If nodes report different sizes for an image, the first report is used, as in pkg/scheduler/backend/cache
(imageStates).
"""

from collections.abc import Sequence

from msgspec import Struct, field

from kube.api.types.core_v1 import ContainerImage


class ImageState(Struct):
    size: int
    rows: dict[int, None] = field(default_factory=dict)


class NodeImageIndex:
    def __init__(self) -> None:
        self._states: dict[str, ImageState] = {}

    def get(self, name: str) -> ImageState | None:
        return self._states.get(name)

    def update_node(self, row: int, old: Sequence[ContainerImage], new: Sequence[ContainerImage]) -> None:
        states = self._states
        kept = {name for image in new for name in image.names}
        for image in old:
            for name in image.names:
                if name not in kept and name in states:
                    states[name].rows.pop(row, None)
                    if not states[name].rows:
                        del states[name]
        for image in new:
            for name in image.names:
                state = states.get(name)
                if state is None:
                    state = states[name] = ImageState(image.size_bytes)
                state.rows[row] = None
