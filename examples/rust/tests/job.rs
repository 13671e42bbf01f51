use std::{process::Stdio, time::Duration};

use anyhow::{Context, Result};
use k8s_openapi::api::{batch::v1::Job, core::v1::Pod};
use kube::config::Kubeconfig;
use kube::runtime::wait::{await_condition, conditions};
use kube::{Api, Client, Config};
use serde_json::{from_value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

/// The cluster runs until the `Child` is dropped.
async fn start_cluster() -> Result<(Child, Client)> {
    let folder = tempfile::tempdir()?;
    let kubeconfig = folder.path().join("kubeconfig");
    let mut cluster = Command::new("kube")
        .args(["up", "--port=0", "--test-bench", "--kubeconfig"])
        .arg(&kubeconfig)
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut lines = BufReader::new(cluster.stdout.as_mut().unwrap()).lines();
    while !lines.next_line().await?.context("kube up failed")?.contains("ready at") {}
    let config = Config::from_custom_kubeconfig(Kubeconfig::read_from(kubeconfig)?, &Default::default()).await?;
    Ok((cluster, config.try_into()?))
}

#[tokio::test]
async fn a_job_of_an_hour_completes_when_the_clock_jumps() -> Result<()> {
    let (_cluster, client) = start_cluster().await?;
    let jobs: Api<Job> = Api::default_namespaced(client.clone());
    let job = from_value(json!({
        "metadata": {"name": "report"},
        "spec": {"template": {
            "metadata": {"annotations": {"sim.kube-actors.dev/run-time": "1h"}},
            "spec": {"restartPolicy": "Never", "containers": [{"name": "report", "image": "report"}]},
        }},
    }))?;
    jobs.create(&Default::default(), &job).await?;

    client.request_text(http::Request::post("/testbench/advance?by=61m").body(vec![])?).await?;

    let completed = await_condition(jobs, "report", conditions::is_job_completed());
    timeout(Duration::from_secs(60), completed).await??;
    let pods = Api::<Pod>::default_namespaced(client).list(&Default::default()).await?;
    let phases: Vec<_> = pods.into_iter().filter_map(|pod| pod.status?.phase).collect();
    assert_eq!(phases, ["Succeeded"]);
    Ok(())
}
