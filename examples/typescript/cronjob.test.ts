import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test, type TestContext } from "node:test";
import { BatchV1Api, KubeConfig } from "@kubernetes/client-node";

/** Starts a cluster that stops after the test, and returns the path of its kubeconfig. */
async function startCluster(t: TestContext): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "cluster-"));
  const kubeconfig = join(folder, "kubeconfig");
  const cluster = spawn("kube", ["up", "--port=0", "--test-bench", `--kubeconfig=${kubeconfig}`], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  const exited = once(cluster, "exit");
  t.after(async () => {
    cluster.kill();
    await exited;
    rmSync(folder, { recursive: true });
  });
  for await (const line of createInterface(cluster.stdout)) {
    if (line.includes("ready at")) return kubeconfig;
  }
  throw new Error("kube up failed");
}

test("a CronJob keeps its last two Jobs", async (t) => {
  const kubeconfig = await startCluster(t);
  const config = new KubeConfig();
  config.loadFromFile(kubeconfig);
  const batch = config.makeApiClient(BatchV1Api);
  const template = {
    metadata: { annotations: { "sim.kube-actors.dev/run-time": "1m" } },
    spec: { restartPolicy: "Never", containers: [{ name: "report", image: "report" }] },
  };
  await batch.createNamespacedCronJob({
    namespace: "default",
    body: {
      metadata: { name: "report" },
      spec: { schedule: "*/10 * * * *", successfulJobsHistoryLimit: 2, jobTemplate: { spec: { template } } },
    },
  });

  // Each route of the test bench is also a command.
  execFileSync("kube", ["advance", "1h", `--kubeconfig=${kubeconfig}`]);

  const jobs = await batch.listNamespacedJob({ namespace: "default" });
  assert.equal(jobs.items.filter((job) => job.status?.completionTime).length, 2);
});
