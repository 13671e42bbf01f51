"""Creates and deletes an owner's pods, and records events for them (RealPodControl in pkg/controller)."""

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, Final

from msgspec import Struct

from kube.api.types.core_v1 import Pod, PodTemplateSpec
from kube.apimachinery.errors import CAUSE_NAMESPACE_TERMINATING, ApiError, is_not_found
from kube.apimachinery.meta.accessor import owner_reference
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.names import name_is_dns_subdomain
from kube.client.events import NORMAL, WARNING
from kube.controllers.framework.interface import Environment

BURST: Final = 500
"""The maximum number of pods that one reconcile creates or deletes."""


def pod_name_prefix(owner_name: str) -> str:
    """Returns the generateName for an owner's pods. This is ``NAME-``, or just ``NAME`` if the dash would
    make it invalid.
    """
    prefix = f"{owner_name}-"
    return owner_name if name_is_dns_subdomain(prefix, prefix=True) else prefix


def pod_from_template(template: PodTemplateSpec, owner: Any) -> Pod:
    """Builds a pod from the template, with ``owner`` as its controller and a server-generated name."""
    metadata = template.metadata
    return Pod(
        metadata=ObjectMeta(
            generate_name=pod_name_prefix(owner.metadata.name),
            namespace=owner.metadata.namespace,
            labels=metadata.labels,
            annotations=metadata.annotations,
            finalizers=metadata.finalizers,
            owner_references=(owner_reference(owner),),
        ),
        spec=template.spec,
    )


def slow_start_batch_sizes(count: int) -> Iterator[int]:
    size = 1
    while count > 0:
        batch = min(size, count)
        yield batch
        count -= batch
        size *= 2


def is_namespace_terminating(error: BaseException | None) -> bool:
    return isinstance(error, ApiError) and error.has_cause(CAUSE_NAMESPACE_TERMINATING)


class SlowStartBatchResult(Struct, frozen=True):
    """The number of successful calls, and the first error."""

    done: int
    error: Exception | None = None


class PodControl(Struct, frozen=True):
    environment: Environment

    async def create(self, owner: Any, pods: Sequence[Pod]) -> SlowStartBatchResult:
        """Creates the pods in slow-start batches, stopping at the first failure. A terminating namespace is
        not reported as an error.
        """
        tried = done = 0
        for size in slow_start_batch_sizes(len(pods)):
            outcome = await self._create_batch(owner, pods[tried : tried + size])
            tried += size
            done += outcome.done
            if outcome.error is not None:
                return SlowStartBatchResult(
                    done, None if is_namespace_terminating(outcome.error) else outcome.error
                )
        return SlowStartBatchResult(done)

    async def _create_batch(self, owner: Any, pods: Sequence[Pod]) -> SlowStartBatchResult:
        client, recorder = self.environment.client, self.environment.recorder
        done, first = 0, None
        for result in await self.environment.gather([partial(client.create, pod) for pod in pods]):
            if not isinstance(result, Exception):
                done += 1
                recorder.event(owner, NORMAL, "SuccessfulCreate", f"Created pod: {result.metadata.name}")
                continue
            first = first or result
            if not is_namespace_terminating(result):
                recorder.event(owner, WARNING, "FailedCreate", f"Error creating: {result}")
        return SlowStartBatchResult(done, first)

    async def delete(self, owner: Any, pods: Sequence[Pod]) -> SlowStartBatchResult:
        """Deletes the pods concurrently, ignoring NotFound errors."""
        client, recorder = self.environment.client, self.environment.recorder
        results = await self.environment.gather(
            [partial(client.delete, Pod, pod.metadata.name, namespace=pod.metadata.namespace) for pod in pods]
        )
        done, first = 0, None
        for pod, result in zip(pods, results, strict=True):
            name = pod.metadata.name
            if not isinstance(result, Exception):
                recorder.event(owner, NORMAL, "SuccessfulDelete", f"Deleted pod: {name}")
            elif not is_not_found(result):
                recorder.event(owner, WARNING, "FailedDelete", f"Error deleting: {result}")
                first = first or result
                continue
            done += 1
        return SlowStartBatchResult(done, first)
