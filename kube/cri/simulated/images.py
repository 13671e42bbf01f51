"""The image service of a simulated node. Every image is present unless annotations or rules make its pull
slow or fail.
"""

from collections.abc import Callable, Sequence
from hashlib import sha256
from math import inf
from typing import Final

from kube.api.helpers.images import parse_image_name
from kube.base.cache import LruCache, memoize
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.cri.interface import AuthConfig, Image, ImageSpec, RuntimeServiceError
from kube.cri.simulated.behaviour import (
    NO_PROGRAM,
    BehaviourError,
    PullBehaviour,
    has_pull_annotations,
    resolve_pull_behaviour,
)
from kube.cri.simulated.image_rules import ImageScript, find_image_pull_rule, find_pull_behaviour
from kube.cri.stats import ImageFsInfo

_PULL_ALWAYS_FAILS: Final = PullBehaviour(failures=inf, absent=True)
_MISSING_TAGS: Final = ("404", "non-existent", "nonexistent")
MAX_IMAGES: Final = 1024
"""The maximum number of pulled images that a node remembers. The least recently used image is dropped first,
as if it were garbage collected.
"""


class SimulatedImages:
    """An ImageService that only simulates image pulls."""

    def __init__(
        self,
        clock: Clock,
        rng: SeededRandom,
        rules: Sequence[ImageScript] = (),
        has_program: Callable[[str], bool] | None = None,
    ) -> None:
        """With ``has_program``, only the images that have a program exist."""
        self._has_program = has_program
        self._clock = clock
        self._rng = rng
        self._rules = rules
        self._pulls: LruCache[str, int | None] = LruCache(MAX_IMAGES)
        """Maps each image to its number of failed pulls, or to None after a successful pull."""

    async def image_status(self, spec: ImageSpec) -> Image | None:
        if spec.image not in self._pulls:
            if self._get_pull_behaviour(spec).absent or self._lacks_program(spec.image):
                return None
        else:
            self._pulls.move_to_end(spec.image)
            if self._pulls[spec.image] is not None:
                return None
        return build_fake_image(spec.image)

    async def pull_image(self, spec: ImageSpec, auth: AuthConfig | None = None) -> Image:  # noqa: ARG002  # there is no registry
        if self._lacks_program(spec.image):
            raise RuntimeServiceError(
                f'{NO_PROGRAM} "{spec.image}": correct its name, or add it to programs= of Cluster'
            )
        behaviour = self._get_pull_behaviour(spec)
        if behaviour.delay:
            await self._clock.sleep(behaviour.delay)
        if behaviour.absent:
            self._try_pull(spec.image, behaviour.failures)
        return build_fake_image(spec.image)

    def is_pull_instant(self, spec: ImageSpec) -> bool:
        """Returns True if no annotation or rule can make the pull slow or fail."""
        if (
            is_nonexistent_image(spec.image)
            or has_pull_annotations(spec.annotations)
            or self._lacks_program(spec.image)
        ):
            return False
        return not self._rules or find_image_pull_rule(self._rules, spec.image) is None

    def _lacks_program(self, image: str) -> bool:
        return self._has_program is not None and not self._has_program(image)

    def _get_pull_behaviour(self, spec: ImageSpec) -> PullBehaviour:
        """Returns the pull behaviour. Pod annotations take precedence over rules. Raises RuntimeServiceError."""
        try:
            found = resolve_pull_behaviour(spec.annotations, self._rng)
        except BehaviourError as error:
            raise RuntimeServiceError(str(error)) from None
        if found.absent:
            return found
        if self._rules and (by_rule := find_pull_behaviour(self._rules, spec.image, self._rng)) is not None:
            return by_rule
        return _PULL_ALWAYS_FAILS if is_nonexistent_image(spec.image) else found

    def _try_pull(self, image: str, failures: float) -> None:
        """Records a pull attempt. The first ``failures`` attempts raise RuntimeServiceError."""
        failed = self._pulls.get(image, 0)
        if failed is not None and failed < failures:
            self._pulls[image] = failed + 1
            raise RuntimeServiceError(
                f'failed to pull and unpack image "{full_image_name(image)}": not found'
            )
        self._pulls[image] = None

    async def list_images(self) -> tuple[Image, ...]:
        """Lists the images that were pulled. Images that count as present without a pull are not listed."""
        return tuple(build_fake_image(image) for image, failed in self._pulls.items() if failed is None)

    async def remove_image(self, spec: ImageSpec) -> None:
        """Forgets the pull, so that the next container that needs the image pulls it again."""
        if spec.image in self._pulls:
            del self._pulls[spec.image]

    async def image_fs_info(self) -> ImageFsInfo:
        return ImageFsInfo()


@memoize(256)
def is_nonexistent_image(image: str) -> bool:
    """Returns whether the name marks the image as nonexistent, as in ``web:non-existent`` or
    ``invalid.example.com/web``.
    """
    name = parse_image_name(image)
    if name is None:
        return False
    registry = name.repository.partition("/")[0]
    return name.tag in _MISSING_TAGS or registry.startswith("invalid.") or registry.endswith(".invalid")


@memoize(256)
def full_image_name(image: str) -> str:
    """Returns the fully qualified image name, such as ``docker.io/library/nginx:latest``."""
    name = parse_image_name(image)
    if name is None:
        return image
    return f"{name.repository}@{name.digest}" if name.digest else f"{name.repository}:{name.tag}"


@memoize(256)
def build_fake_image(image: str) -> Image:
    """Builds a fake image, deriving its digest and a size of 10 to 200 MB from its name."""
    full = full_image_name(image)
    digest = sha256(full.encode()).hexdigest()
    name = parse_image_name(image)
    repository = name.repository if name is not None else image
    return Image(
        id=f"{repository}@sha256:{digest}",
        repo_tags=(full,),
        repo_digests=(f"{repository}@sha256:{digest}",),
        size=10_000_000 + int(digest[:8], 16) % 190_000_000,
    )
