"""PodGroups and Workloads. The kind of a group's policy is chosen once; its size may change."""

import pytest

from kube.api.types.scheduling_v1beta1 import PodGroup, Workload
from kube.apimachinery.names import check_dns1123_subdomain

META = {"name": "n", "namespace": "d", "resourceVersion": "1"}
GANG, BASIC = {"gang": {"minCount": 2}}, {"basic": {}}
GROUP = {"metadata": META, "spec": {"schedulingPolicy": GANG}}
WORKLOAD = {"metadata": META, "spec": {"podGroupTemplates": [{"name": "a", "schedulingPolicy": GANG}]}}
P, T = "spec.schedulingPolicy", "spec.podGroupTemplates"
NEW = {
    "group": (PodGroup, GROUP, {}, []),
    "group without a policy": (
        PodGroup,
        GROUP,
        {P: {}},
        [f'{P}: Invalid value: "": must specify one of: `basic`, `gang`'],
    ),
    "group with both policies, of no pod": (
        PodGroup,
        GROUP,
        {P: {"basic": {}, "gang": {}}},
        [
            f'{P}: Invalid value: "{{basic, gang}}": must specify exactly one of: `basic`, `gang`',
            f"{P}.gang.minCount: Required value",
        ],
    ),
    "group of a negative number": (
        PodGroup,
        GROUP,
        {f"{P}.gang.minCount": -1},
        [f"{P}.gang.minCount: Invalid value: -1: must be greater than or equal to 1"],
    ),
    "group of a template": (
        PodGroup,
        GROUP,
        {"spec.workloadRef": {"workloadName": "w"}},
        ["spec.workloadRef.templateName: Required value"],
    ),
    "group with everything": (
        PodGroup,
        GROUP,
        {
            "spec.disruptionMode": {"all": {}},
            "spec.priorityClassName": "high",
            "spec.resourceClaims": [{"name": "gpu", "resourceClaimTemplateName": "gpu"}],
        },
        [],
    ),
    "group whose pods go together and one by one": (
        PodGroup,
        GROUP,
        {"spec.disruptionMode": {"all": {}, "single": {}}, "spec.priority": 2_000_000_000},
        [
            'spec.disruptionMode: Invalid value: "{single, all}": must specify exactly one of: `single`, `all`',
            "spec.priority: Invalid value: 2000000000: must be less than or equal to 1000000000",
        ],
    ),
    "group with a claim from nowhere, twice": (
        PodGroup,
        GROUP,
        {"spec.resourceClaims": [{"name": "gpu"}, {"name": "gpu", "resourceClaimName": "a/b"}]},
        [
            (
                'spec.resourceClaims[0]: Invalid value: "": must specify one of: `resourceClaimName`, '
                "`resourceClaimTemplateName`"
            ),
            'spec.resourceClaims[1]: Duplicate value: "gpu"',
            f'spec.resourceClaims[1].resourceClaimName: Invalid value: "a/b": {check_dns1123_subdomain("a/b")[0]}',
        ],
    ),
    "workload whose templates have two priorities": (
        Workload,
        WORKLOAD,
        {
            T: [
                {"name": name, "schedulingPolicy": BASIC, "priorityClassName": f"class-{name}"}
                for name in "ab"
            ]
        },
        ["spec: Invalid value: null: detected multiple priority configurations"],
    ),
    "workload": (Workload, WORKLOAD, {}, []),
    "workload without templates": (
        Workload,
        WORKLOAD,
        {T: []},
        ['spec: Invalid value: "": must specify one of: `podGroupTemplates`, `compositePodGroupTemplates`'],
    ),
    "workload with a template twice": (
        Workload,
        WORKLOAD,
        {T: [{"name": "a", "schedulingPolicy": BASIC}] * 2},
        [f'{T}[1]: Duplicate value: "a"'],
    ),
    "workload of nothing": (
        Workload,
        WORKLOAD,
        {"spec.controllerRef": {"kind": "a/b"}},
        [
            "spec.controllerRef.kind: Invalid value: \"a/b\": may not contain '/'",
            "spec.controllerRef.name: Required value",
        ],
    ),
}


@pytest.mark.parametrize(("cls", "tree", "changes", "expected"), NEW.values(), ids=NEW)
def test_new_scheduling_objects_are_validated(cls, tree, changes, expected, faults):
    assert faults(cls, tree, changes) == expected


CHANGES = {
    "size": (PodGroup, GROUP, {f"{P}.gang.minCount": 5}, []),
    "disruption mode": (
        PodGroup,
        GROUP,
        {"spec.disruptionMode": {"all": {}}, "spec.priority": 3},
        [
            "spec.disruptionMode: Invalid value: null: field is immutable",
            "spec.priority: Invalid value: null: field is immutable",
        ],
    ),
    "no size": (PodGroup, GROUP, {f"{P}.gang.minCount": 0}, [f"{P}.gang.minCount: Required value"]),
    "policy": (
        PodGroup,
        GROUP,
        {P: BASIC},
        [
            f"{P}.basic: Invalid value: null: field is immutable",
            f"{P}.gang: Invalid value: null: field cannot be cleared once set",
        ],
    ),
    "origin": (
        PodGroup,
        GROUP,
        {"spec.workloadRef": {"workloadName": "w", "templateName": "t"}},
        ["spec.workloadRef: Invalid value: null: field is immutable"],
    ),
    "template": (Workload, WORKLOAD, {f"{T}.0.schedulingPolicy.gang.minCount": 3}, []),
    "another template": (
        Workload,
        WORKLOAD,
        {T: [{"name": "b", "schedulingPolicy": GANG}]},
        [f"{T}[0]: Forbidden: item may not be added", f"{T}: Forbidden: item may not be removed"],
    ),
}


@pytest.mark.parametrize(("cls", "tree", "after", "expected"), CHANGES.values(), ids=CHANGES)
def test_updates_of_scheduling_objects_are_validated(cls, tree, after, expected, update_faults):
    assert update_faults(cls, tree, {}, after) == expected
