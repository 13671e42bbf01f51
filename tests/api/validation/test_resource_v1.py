"""Claims and classes of devices are refused as upstream refuses them."""

import pytest

from kube.api.types.resource_v1 import DeviceClass, DeviceTaintRule, ResourceClaim, ResourceSlice

REQUEST = {"name": "r", "exactly": {"deviceClassName": "gpu", "allocationMode": "ExactCount", "count": 1}}
CLAIM = {
    "metadata": {"name": "c", "namespace": "n", "resourceVersion": "1"},
    "spec": {"devices": {"requests": [REQUEST]}},
}
E = "spec.devices.requests[0].exactly"
RESULT = {"request": "r", "driver": "a.b", "pool": "p", "device": "d"}
UNKNOWN = (
    "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
)
NO_DOMAIN = "a fully qualified name must be a domain and a name separated by a slash"
CLAIMS = {
    "sound": ({}, []),
    "no kind of request": (
        {"spec.devices.requests": [{"name": "a"}]},
        ["spec.devices.requests[0]: Required value: exactly one of `exactly` or `firstAvailable` is required"],
    ),
    "a negative count": (
        {"spec.devices.requests.0.exactly.count": -1},
        [f"{E}.count: Invalid value: -1: must be greater than zero"],
    ),
    "a name twice": (
        {"spec.devices.requests": [REQUEST, REQUEST]},
        ['spec.devices.requests[1]: Duplicate value: "r"'],
    ),
    "constraints": (
        {"spec.devices.constraints": [{"requests": ["x"], "matchAttribute": "a"}]},
        [
            f'spec.devices.constraints[0].requests[0]: Invalid value: "x": {UNKNOWN}',
            f'spec.devices.constraints[0].matchAttribute: Invalid value: "a": {NO_DOMAIN}',
        ],
    ),
    "parameters": (
        {"spec.devices.config": [{"opaque": {"driver": "a.b", "parameters": [1]}}]},
        ['spec.devices.config[0].opaque.parameters: Invalid value: "<value omitted>": must be a valid JSON object'],
    ),
}  # fmt: skip


@pytest.mark.parametrize(("changes", "expected"), CLAIMS.values(), ids=CLAIMS)
def test_resource_claims_are_validated(changes, expected, faults):
    assert faults(ResourceClaim, CLAIM, changes) == expected


@pytest.mark.parametrize(
    ("expression", "fault"),
    [
        ('device.driver == "a.b" && device.capacity["a.b"].memory.isGreaterThan(quantity("1Gi"))', ""),
        ('cel.bind(own, device.attributes["a.b"], own.fast && own.model.matches("a+b+"))', ""),
        ("device.foo", "undefined field 'foo'"),
        ("1", "must evaluate to bool or the unknown type, not int"),
        (
            "device.attributes.all(a, device.attributes.all(b, device.attributes.all(c, device.attributes[a].all(d, true))))",
            "too complex, exceeds cost limit",
        ),
    ],
    ids=["capacity", "bind", "unknown field", "number", "expensive"],
)
def test_device_selectors_are_validated(expression, fault, faults):
    selectors = {"spec": {"selectors": [{"cel": {"expression": expression}}]}}
    found = faults(DeviceClass, {"metadata": {"name": "gpu"}, **selectors}, {})
    assert fault in found[0] if fault else found == []


def test_only_allocated_devices_have_a_status(update_faults):
    allocation = {"devices": {"results": [RESULT]}}
    device = {"driver": "a.b", "pool": "p", "device": "d"}
    sound = {"status": {"allocation": allocation, "devices": [device]}}
    assert update_faults(ResourceClaim, CLAIM, {}, sound, "status") == []
    other = {"status": {"allocation": allocation, "devices": [{**device, "device": "e"}]}}
    (fault,) = update_faults(ResourceClaim, CLAIM, {}, other, "status")
    assert fault.endswith("must be an allocated device in the claim")
    unallocated = {"status": {"reservedFor": [{"resource": "pods", "name": "p", "uid": "1"}]}}
    assert update_faults(ResourceClaim, CLAIM, {}, unallocated, "status") == [
        "status.reservedFor: Forbidden: may not be specified when `allocated` is not set"
    ]


def test_rules_for_taints(faults):
    taint = {"key": "a", "effect": "X"}
    rule = {
        "metadata": {"name": "t"},
        "spec": {"deviceSelector": {"driver": "A_", "pool": "p"}, "taint": taint},
    }
    selector, effect = faults(DeviceTaintRule, rule, {})
    assert selector.startswith('spec.deviceSelector.driver: Invalid value: "A_": ')
    assert effect == (
        'spec.taint.effect: Unsupported value: "X": supported values: "NoExecute", "NoSchedule", "None"'
    )


SLICE = {
    "metadata": {"name": "s"},
    "spec": {"driver": "a.b", "pool": {"name": "p", "resourceSliceCount": 1}, "nodeName": "n"},
}
SHARED = {"name": "d", "allowMultipleAllocations": True}
D, ONE_VALUE = "spec.devices[0]", "exactly one value must be specified"
TWO_VALUES = (
    '{"IntValue":1,"BoolValue":false,"StringValue":null,"VersionValue":null,'
    '"IntValues":null,"BoolValues":null,"StringValues":null,"VersionValues":null}'
)
PLACE = "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required"


def capacity(**policy):
    return {"spec.devices": [{**SHARED, "capacity": {"m": {"value": "10", "requestPolicy": policy}}}]}


def device(**fields):
    return {"spec.devices": [{"name": "d", **fields}]}


SLICES = {
    "sound": (
        device(attributes={"a": {"version": "1.2.3-rc.1+x"}}, capacity={"a.b/m": {"value": "1Gi"}}),
        [],
    ),
    "no place": ({"spec.nodeName": None}, [f"spec: Required value: {PLACE}"]),
    "two places": (
        {"spec.allNodes": True},
        [f'spec: Invalid value: "{{`nodeName`, `allNodes`}}": {PLACE}, but multiple fields are set'],
    ),
    "an attribute with two values": (
        device(attributes={"a": {"int": 1, "bool": False}}),
        [f"{D}.attributes[a]: Invalid value: {TWO_VALUES}: {ONE_VALUE}"],
    ),
    "a taint": (device(taints=[{"key": "a", "effect": ""}]), [f"{D}.taints[0].effect: Required value"]),
    "too many devices": (
        {"spec.devices": [{"name": f"d{number}"} for number in range(129)]},
        ["spec.devices: Too many: 129: must have at most 128 items"],
    ),
    "counters": (
        device(consumesCounters=[{"counterSet": "a"}]),
        [f"{D}.consumesCounters[0].counters: Required value"],
    ),
    "a default below the least amount": (
        capacity(default="1", validRange={"min": "2"}),
        [
            f'{D}.capacity[m].requestPolicy.validRange.default: Invalid value: "1": default is less than min: 2'
        ],
    ),
    "steps of a fraction": (capacity(default="300m", validRange={"min": "100m", "step": "200m"}), []),
    "options that are fractions": (capacity(default="100m", validValues=["100m", "200m"]), []),
    "a default between steps of a fraction": (
        capacity(default="200m", validRange={"min": "100m", "step": "200m"}),
        [
            f'{D}.capacity[m].requestPolicy.validRange.step: Invalid value: "200m": value is not a multiple of a given step (200m) from (100m)'
        ],
    ),
    "a step below a thousandth": (
        capacity(default="1", validRange={"min": "1", "step": "1u"}),
        [
            f'{D}.capacity[m].requestPolicy.validRange.step: Invalid value: "1u": value cannot be represented as a milli value'
        ],
    ),
    "no step": (
        capacity(default="1", validRange={"min": "1", "step": "0"}),
        [f'{D}.capacity[m].requestPolicy.validRange.step: Invalid value: "0": must be greater than zero'],
    ),
    "steps from below zero": (
        capacity(default="1", validRange={"min": "-1", "step": "1"}),
        [
            f'{D}.capacity[m].requestPolicy.validRange.min: Invalid value: "-1": must be greater than or equal to 0'
        ],
    ),
    "a default that is no option": (
        capacity(default="1", validValues=["2", "3"]),
        [
            f'{D}.capacity[m].requestPolicy.validValues: Invalid value: "1": default value is not valid according to the requestPolicy'
        ],
    ),
}


@pytest.mark.parametrize(("changes", "expected"), SLICES.values(), ids=SLICES)
def test_resource_slices_are_validated(changes, expected, faults):
    assert faults(ResourceSlice, SLICE, changes) == expected
