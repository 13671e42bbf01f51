"""Stored objects change to the present storage version, one migration after the other."""

from typing import Any

import msgspec

from kube import Client, Cluster
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.storagemigration_v1 import StorageVersionMigration
from kube.apimachinery.meta.accessor import find_condition, has_condition
from kube.base.clock import LoopClock
from kube.simulation.loop import run

ROBOTS = ("example.com", "v1", "robots")


def definition(stored: str) -> CustomResourceDefinition:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    versions = [
        {"name": name, "served": True, "storage": name == stored, "schema": schema} for name in ("v1", "v2")
    ]
    names = {"plural": "robots", "singular": "robot", "kind": "Robot", "listKind": "RobotList"}
    spec = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": versions}
    return msgspec.convert(
        {"metadata": {"name": "robots.example.com"}, "spec": spec}, CustomResourceDefinition
    )


def migration(name: str, resource: str = "robots") -> StorageVersionMigration:
    spec = {"resource": {"group": "example.com", "resource": resource}}
    return msgspec.convert({"metadata": {"name": name}, "spec": spec}, StorageVersionMigration)


def is_over(found: StorageVersionMigration) -> bool:
    return find_condition(found.status.conditions, "Running") is not None and not has_condition(
        found.status.conditions, "Running"
    )


async def migrate(client: Client) -> None:
    await client.create(definition("v1"))
    await client.wait_for(
        CustomResourceDefinition,
        "robots.example.com",
        lambda found: has_condition(found.status.conditions, "Established"),
    )
    body: dict[str, Any] = {"apiVersion": "example.com/v1", "kind": "Robot", "metadata": {"name": "r"}}
    patch = {"type": "apply", "field_manager": "me"}
    before = await client.patch(ROBOTS, "r", body, **patch)  # type: ignore[arg-type]
    known = await client.get(CustomResourceDefinition, "robots.example.com")
    await client.update(msgspec.structs.replace(known, spec=definition("v2").spec))
    for name in ("first", "second"):
        await client.create(migration(name))
    await client.create(migration("lost", "humans"))
    for name in ("first", "second", "lost"):
        await client.wait_for(StorageVersionMigration, name, is_over, timeout=100)
    assert (await client.get(ROBOTS, "r")).metadata.resource_version != before.metadata.resource_version
    after = (await client.get(CustomResourceDefinition, "robots.example.com")).status
    assert after.stored_versions == ("v2",)
    assert find_condition(after.conditions, "StorageMigrating").reason == "MigrationSucceeded"
    found = {each.metadata.name: each for each in (await client.list(StorageVersionMigration)).items}
    assert has_condition(found["first"].status.conditions, "Succeeded")
    assert find_condition(found["first"].status.conditions, "Succeeded").message == "Migration completed"
    assert has_condition(found["second"].status.conditions, "Succeeded")
    failed = find_condition(found["lost"].status.conditions, "Failed")
    assert failed.message == "resource does not exist in discovery"


REFUSAL = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: keep}
spec:
  matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [secrets]}]}
  validations: [{expression: "object.metadata.name != 'b'"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: keep}
spec: {policyName: keep, validationActions: [Deny]}
---
{apiVersion: v1, kind: Secret, metadata: {name: a}}
---
{apiVersion: v1, kind: Secret, metadata: {name: b}}
---
apiVersion: storagemigration.k8s.io/v1
kind: StorageVersionMigration
metadata: {name: secrets}
spec: {resource: {resource: secrets}}
"""


def test_a_failed_migration_reports_its_progress() -> None:
    async def main() -> None:
        async with Cluster(nodes=0, replicas=1, seed=1, clock=LoopClock(1.7e9)) as cluster:
            await cluster.client.create_from_manifest(REFUSAL)
            found = await cluster.client.wait_for(StorageVersionMigration, "secrets", is_over)
            message = find_condition(found.status.conditions, "Failed").message
            assert message.startswith("1/2 not yet migrated. migration encountered unhandled error: ")

    run(main())


def test_objects_are_stored_again() -> None:
    async def main() -> None:
        async with Cluster(nodes=0, replicas=1, seed=1, clock=LoopClock(1.7e9)) as cluster:
            await migrate(cluster.client)

    run(main())
