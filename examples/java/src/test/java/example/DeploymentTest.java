package example;

import static java.util.concurrent.TimeUnit.MINUTES;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.fabric8.kubernetes.client.Config;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.KubernetesClientBuilder;
import io.fabric8.kubernetes.client.KubernetesClientException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class DeploymentTest {
  static final String WEB = """
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web, namespace: default}
      spec:
        replicas: 3
        selector: {matchLabels: {app: web}}
        template:
          metadata: {labels: {app: web}}
          spec: {containers: [{name: web, image: nginx}]}
      """;

  static Process cluster;
  static KubernetesClient client;

  @BeforeAll
  static void startCluster(@TempDir Path folder) throws Exception {
    var kubeconfig = folder.resolve("kubeconfig");
    cluster = new ProcessBuilder("kube", "up", "--port=0", "--test-bench", "--kubeconfig=" + kubeconfig)
        .redirectError(ProcessBuilder.Redirect.INHERIT)
        .start();
    assertTrue(cluster.inputReader().lines().anyMatch(line -> line.contains("ready at")), "kube up failed");
    client = new KubernetesClientBuilder().withConfig(Config.fromKubeconfig(Files.readString(kubeconfig))).build();
  }

  @AfterAll
  static void stopCluster() throws Exception {
    if (client != null) {
      client.close();
    }
    if (cluster != null) {
      cluster.destroy();
      cluster.waitFor();
    }
  }

  @Test
  void aDeploymentBecomesReadyAfterARefusedApply() {
    client.raw("/testbench/faults", "POST",
        Map.of("action", "fail", "verb", "patch", "resource", "deployments", "status", 409, "times", 1));
    var web = client.resource(WEB);

    assertEquals(409, assertThrows(KubernetesClientException.class, web::serverSideApply).getCode());
    web.serverSideApply();

    web.waitUntilReady(1, MINUTES);
    var pods = client.pods().inNamespace("default").withLabel("app", "web").withField("status.phase", "Running");
    assertEquals(3, pods.list().getItems().size());
  }
}
