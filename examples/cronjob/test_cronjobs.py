import pytest
from cronjob_api import CronJob, CronJobSpec, CronJobV2, default, from_v2, to_v2, validate
from cronjobs import operator

from kube import Client, ForbiddenError
from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import Secret
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.testing import KubeServer, shake

SECRET = Secret(metadata=ObjectMeta(name="login"), string_data={"USER": "reports"})


def cron_job(schedule: str) -> CronJob:
    spec = CronJobSpec(
        schedule=schedule, image="report", secret_name=SECRET.metadata.name, successful_jobs_history_limit=1
    )
    return CronJob(metadata=ObjectMeta(name="report"), spec=spec)


def test_the_webhooks_are_plain_functions() -> None:
    cron = cron_job("30 2 * * 1-5")
    assert default(cron).spec.failed_jobs_history_limit == 1
    assert from_v2(to_v2(cron)) == cron
    with pytest.raises(ValueError, match="no date that exists"):
        validate(cron_job("0 0 30 2 *"), None)


@pytest.mark.kube_cluster(manifests=[CronJob, CronJobV2])
def test_the_cluster_calls_the_webhooks_and_a_cron_job_waits_for_its_secret(kube_server: KubeServer) -> None:
    client = kube_server.client
    with kube_server.running(operator):
        with pytest.raises(ForbiddenError, match="61 is not between 0 and 59"):
            client.create(cron_job("61 * * * *"))
        client.create(cron_job("30 2 * * *"))
        assert client.get(CronJobV2, "report").spec.schedule.hour == "2"
        client.wait_for(CronJob, "report", "condition=Ready=False")
        client.create(SECRET)
        assert client.wait_for(CronJob, "report", "Ready").status.variables == ("USER",)


async def run_twice_and_delete(client: Client) -> None:
    await client.apply([SECRET, cron_job("1,2 * * * *")])  # each trial starts at midnight
    minute = int(client.now().replace(minute=0).timestamp()) // 60
    await client.wait_for(Job, f"report-{minute + 2}", timeout="5m")
    await client.wait_for_deletion(Job, f"report-{minute + 1}")
    await client.delete(CronJob, "report")
    await client.wait_for_deletion(CronJob, "report")


def test_no_single_fault_changes_the_outcome() -> None:
    shake(operator.run, run_twice_and_delete, setup=[CronJob, CronJobV2], virtual_time=True, timeout="10m")
