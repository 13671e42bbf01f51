"""Each CronJob starts Jobs on its schedule, and deletes the oldest finished ones."""

import os
from contextlib import suppress
from datetime import datetime, timedelta

from cron import Schedule
from cronjob_api import CronJob, CronJobStatus, webhook

from kube import AlreadyExistsError, Client, Controller, Operator, generation_changed
from kube.api.types.batch_v1 import Job, JobSpec
from kube.api.types.core_v1 import Container, EnvFromSource, PodSpec, PodTemplateSpec, Secret, SecretEnvSource
from kube.apimachinery.meta.v1 import ObjectMeta

OWNER_LABEL = "batch.example.com/owner"


async def reconcile(cron: CronJob, client: Client) -> timedelta | None:
    spec = cron.spec
    now = client.now()
    schedule = Schedule(spec.schedule)
    variables = await read_variables(cron, client)
    may_run = variables is not None and not spec.suspend

    last_run = cron.status.last_schedule_time
    since = last_run or datetime.fromisoformat(cron.metadata.creation_timestamp or "")
    due = schedule.find_latest(max(since, now - timedelta(seconds=spec.starting_deadline_seconds)), now)
    if may_run and due and await start_job(cron, client, due):
        last_run = due

    jobs = await list_jobs(cron, client.cached)
    active = tuple(job.metadata.name for job in jobs["Active"])
    status = CronJobStatus(active=active, last_schedule_time=last_run, variables=variables or ())
    reason = "SecretMissing" if variables is None else "Valid"
    await client.set_condition(cron, "Ready", variables is not None, reason=reason, fields=status)

    # Delete only after the status has recorded the run, or a restart could repeat it.
    await delete_jobs(jobs["Complete"][spec.successful_jobs_history_limit :], client)
    if spec.failed_jobs_history_limit is not None:
        await delete_jobs(jobs["Failed"][spec.failed_jobs_history_limit :], client)
    return schedule.find_next(now) - client.now() if may_run else None


async def wait_for_jobs(cron: CronJob, client: Client) -> str | None:
    """Lets running Jobs finish before the garbage collector deletes them."""
    active = tuple(job.metadata.name for job in (await list_jobs(cron, client))["Active"])
    await client.set_condition(cron, "Ready", False, reason="Deleting", fields=CronJobStatus(active=active))
    return "1m" if active else None


async def read_variables(cron: CronJob, client: Client) -> tuple[str, ...] | None:
    """Returns None if the Secret is missing."""
    if not (name := cron.spec.secret_name):
        return ()
    secret = await client.cached.get(Secret, name, namespace=cron.metadata.namespace, missing_ok=True)
    return None if secret is None else tuple(sorted(secret.data))


async def start_job(cron: CronJob, client: Client, due: datetime) -> bool:
    spec = cron.spec
    # The name follows from the time, so a repeated call starts no second Job.
    name = f"{cron.metadata.name}-{int(due.timestamp()) // 60}"
    others = [job for job in (await list_jobs(cron, client.cached))["Active"] if job.metadata.name != name]
    if others and spec.concurrency_policy == "Forbid":
        return False
    if spec.concurrency_policy == "Replace":
        await delete_jobs(others, client)
    sources = [EnvFromSource(secret_ref=SecretEnvSource(name=spec.secret_name))] if spec.secret_name else []
    container = Container(name="job", image=spec.image, command=spec.command, env_from=sources)
    template = PodTemplateSpec(spec=PodSpec(containers=[container], restart_policy="Never"))
    metadata = ObjectMeta(name=name, labels={OWNER_LABEL: cron.metadata.uid})
    with suppress(AlreadyExistsError):
        await client.create(Job(metadata=metadata, spec=JobSpec(template=template)), owner=cron)
    return True


async def list_jobs(cron: CronJob, client: Client) -> dict[str, list[Job]]:
    """Returns the Jobs by their state, newest first."""
    jobs: dict[str, list[Job]] = {"Active": [], "Complete": [], "Failed": []}
    meta = cron.metadata
    found = await client.list(Job, namespace=meta.namespace, label_selector={OWNER_LABEL: meta.uid})
    for job in reversed(found.items):
        ends = (each.type for each in job.status.conditions if each.status == "True" and each.type in jobs)
        jobs[next(ends, "Active")].append(job)
    return jobs


async def delete_jobs(jobs: list[Job], client: Client) -> None:
    for job in jobs:
        await client.delete(job, propagation_policy="Background", missing_ok=True)


controller = Controller(
    CronJob,
    reconcile,
    owns=[Job],
    references={Secret: lambda cron: cron.spec.secret_name},
    finalizers={"batch.example.com/jobs": wait_for_jobs},
    filter=generation_changed,
    workers=4,
)
operator = Operator([controller], webhooks=[webhook], name="cronjobs")

if __name__ == "__main__":
    host = os.environ.get("LISTEN_HOST", "")
    operator.main(
        lease="cronjobs",
        listen=(host, int(os.environ.get("PROBE_PORT", "8080"))),
        webhook_listen=(host, int(os.environ.get("WEBHOOK_PORT", "9443"))),
        cert_dir=os.environ.get("CERT_DIR"),
    )
