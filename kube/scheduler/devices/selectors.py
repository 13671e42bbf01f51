"""Evaluates the CEL device selectors of classes and claims. Semantics: k8s.io/dynamic-resource-allocation/cel."""

from collections.abc import Mapping, Sequence
from typing import Any

from kube.api.types.resource_v1 import Device, DeviceAttribute, DeviceSelector
from kube.api.validation.device_selectors import MAX_COST, device_selector_cel_environment
from kube.base.cache import LruCache
from kube.cel.environment import Program
from kube.cel.errors import CompileError, EvaluationError, NoSuchKeyError
from kube.cel.library import quantity, semver
from kube.cel.values import MapWithDefaultValue
from kube.scheduler.devices.inventory import PooledDevice

_PROGRAMS = 256
_RESULTS = 65_536
_HINT = (
    ". consider using CEL optional chaining (.? followed by orValue())"
    " or guarding the check with has() for optional fields"
)


class DeviceSelectorError(Exception):
    """A selector could not be compiled or evaluated. The message matches Kubernetes."""


class SelectorEvaluator:
    """Evaluates selectors and caches the result per device and expression, because most pods use the same selectors."""

    def __init__(self) -> None:
        self._programs: LruCache[str, Program] = LruCache(_PROGRAMS)
        self._results: LruCache[tuple[str, str, str], bool] = LruCache(_RESULTS, 32 << 20)

    def matches_all_selectors(
        self, selectors: Sequence[DeviceSelector], pooled: PooledDevice, owner: str
    ) -> bool:
        """Returns whether the device matches all selectors. ``owner`` names the class or claim in error
        messages. Raises SelectorError.
        """
        for number, selector in enumerate(selectors):
            if selector.cel is None:
                raise DeviceSelectorError(
                    f"{owner}: selector #{number}: CEL expression empty (unsupported selector type?)"
                )
            metadata = pooled.slice.metadata
            key = (selector.cel.expression, metadata.uid + metadata.resource_version, pooled.device.name)
            found = self._results.get(key)
            if found is None:
                try:
                    found = self._results[key] = self._evaluate_for_device(selector.cel.expression, pooled)
                except CompileError as error:
                    raise DeviceSelectorError(
                        f"{owner}: selector #{number}: CEL compile error: {error}"
                    ) from None
                except EvaluationError as error:
                    where = f"{owner}: selector #{number} on device {'/'.join(pooled.id)}"
                    hint = _HINT if isinstance(error, NoSuchKeyError) else ""
                    raise DeviceSelectorError(f"{where}: CEL runtime error: {error}{hint}") from None
            if not found:
                return False
        return True

    def _evaluate_for_device(self, expression: str, pooled: PooledDevice) -> bool:
        """Evaluates one CEL expression for a device. Raises CompileError or EvaluationError."""
        program = self._programs.get(expression)
        if program is None:
            program = self._programs[expression] = device_selector_cel_environment().compile(expression)
        value, _ = program.evaluate({"device": _device_to_cel_value(pooled.device, pooled.id[0])}, MAX_COST)
        if type(value) is not bool:
            raise EvaluationError(f"CEL result of type {type(value).__name__} could not be converted to bool")
        return value


def _device_to_cel_value(device: Device, driver: str) -> dict[str, Any]:
    return {
        "driver": driver,
        "allowMultipleAllocations": bool(device.allow_multiple_allocations),
        "attributes": _group_by_domain(
            {name: _attribute_to_cel_value(each) for name, each in device.attributes.items()}, driver
        ),
        "capacity": _group_by_domain(
            {name: quantity.parse_quantity_value(each.value) for name, each in device.capacity.items()},
            driver,
        ),
    }


def _group_by_domain(values: Mapping[str, Any], driver: str) -> MapWithDefaultValue:
    """Groups values by domain. A name without a domain belongs to the driver's domain."""
    found: dict[str, dict[str, Any]] = {}
    for name, value in values.items():
        domain, _, identifier = name.rpartition("/")
        found.setdefault(domain or driver, {})[identifier] = value
    return MapWithDefaultValue(found, {})


def _attribute_to_cel_value(attribute: DeviceAttribute) -> Any:
    if attribute.version is not None:
        return semver.parse_semver(attribute.version)
    return next(
        (each for each in (attribute.int, attribute.bool_, attribute.string) if each is not None), None
    )
