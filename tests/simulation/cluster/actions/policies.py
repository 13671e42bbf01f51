"""What administrators do with policies and stored versions."""

from kube.api.types.admissionregistration_v1 import ValidatingAdmissionPolicy
from kube.api.types.storagemigration_v1 import StorageVersionMigration
from tests.simulation.cluster.manifests import make
from tests.simulation.cluster.users import Users


async def write_policy(users: Users) -> str | None:
    """Create a policy or change it. No binding uses it."""
    validation = {"expression": f"object.metadata.name != '{users.chance.suffix()}'"}
    if users.chance.random() < 0.5:
        patch = {"spec": {"validations": [validation]}}
        await users.client.patch(ValidatingAdmissionPolicy, "names", patch)
        return "Policy changed"
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"], "operations": ["CREATE"]}
    spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": [validation]}
    await users.client.create(make(ValidatingAdmissionPolicy, "", "names", spec))
    return "Policy created"


async def migrate(users: Users) -> str | None:
    """Request that all ConfigMaps are stored again."""
    spec = {"resource": {"group": "", "resource": "configmaps"}}
    await users.client.create(make(StorageVersionMigration, "", f"again-{users.chance.suffix()}", spec))
    return "Migration created"
