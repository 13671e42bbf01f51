package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	. "github.com/onsi/gomega"
	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	"sigs.k8s.io/controller-runtime/pkg/log/zap"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"
	"sigs.k8s.io/controller-runtime/pkg/webhook"
)

func TestBackups(t *testing.T) {
	SetDefaultEventuallyTimeout(time.Minute)
	SetDefaultEventuallyPollingInterval(50 * time.Millisecond)
	ctx, config := t.Context(), startClusterAndOperator(t)
	api, err := client.New(config, client.Options{})
	NewWithT(t).Expect(err).NotTo(HaveOccurred())
	bench := kubernetes.NewForConfigOrDie(config).RESTClient()

	phase := func(backup *Backup) (string, error) {
		err := api.Get(ctx, client.ObjectKeyFromObject(backup), backup)
		return backup.Status.Phase, err
	}
	startBackup := func(g Gomega, name string) *Backup {
		backup := newBackup(name, "backup:1.0")
		g.Expect(api.Create(ctx, backup)).To(Succeed())
		g.Eventually(phase).WithArguments(backup).Should(Equal("Running"))
		return backup
	}

	t.Run("the webhook refuses the tag latest", func(t *testing.T) {
		err := api.Create(ctx, newBackup("refused", "backup:latest"))
		NewWithT(t).Expect(err).To(MatchError(ContainSubstring("must name a version")))
	})

	t.Run("the Job is deleted with its Backup", func(t *testing.T) {
		g := NewWithT(t)
		backup := startBackup(g, "deleted")
		g.Expect(api.Delete(ctx, backup)).To(Succeed())
		g.Eventually(func() error {
			return api.Get(ctx, client.ObjectKeyFromObject(backup), &batchv1.Job{})
		}).Should(Satisfy(apierrors.IsNotFound))
	})

	t.Run("the operator retries when the API server fails", func(t *testing.T) {
		g := NewWithT(t)
		rule := `{"action": "fail", "verb": "create", "resource": "jobs", "name": "retried", "status": 500, "times": 2}`
		g.Expect(bench.Post().AbsPath("/testbench/faults").Body([]byte(rule)).Do(ctx).Error()).To(Succeed())

		startBackup(g, "retried")

		var rules []struct{ Hits int }
		body, err := bench.Get().AbsPath("/testbench/faults").DoRaw(ctx)
		g.Expect(err).NotTo(HaveOccurred())
		g.Expect(json.Unmarshal(body, &rules)).To(Succeed())
		g.Expect(rules).To(ConsistOf(HaveField("Hits", 2)))
	})

	t.Run("a Backup fails after an hour", func(t *testing.T) {
		g := NewWithT(t)
		backup := startBackup(g, "stuck") // There are no nodes, so its pod stays Pending.
		g.Expect(bench.Post().AbsPath("/testbench/advance").Param("by", "61m").Do(ctx).Error()).To(Succeed())
		g.Eventually(phase).WithArguments(backup).Should(Equal("Failed"))
	})
}

func newBackup(name, image string) *Backup {
	return &Backup{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}, Spec: BackupSpec{Image: image}}
}

// startClusterAndOperator returns when the webhook accepts connections. Both stop at the end of the test.
func startClusterAndOperator(t *testing.T) *rest.Config {
	g := NewWithT(t)
	ctrl.SetLogger(zap.New(zap.WriteTo(os.Stderr)))

	// Apart from this command, this is the usual envtest setup.
	command := exec.Command("kube", "envtest", "--controllers", "garbagecollector,job")
	command.Stderr = os.Stderr
	assets, err := command.Output()
	g.Expect(err).NotTo(HaveOccurred())
	t.Setenv("KUBEBUILDER_ASSETS", strings.TrimSpace(string(assets)))

	env := &envtest.Environment{
		CRDDirectoryPaths:        []string{"crd.yaml"},
		CRDInstallOptions:        envtest.CRDInstallOptions{MaxTime: time.Minute},
		WebhookInstallOptions:    envtest.WebhookInstallOptions{Paths: []string{"webhook.yaml"}, MaxTime: time.Minute},
		ControlPlaneStartTimeout: 2 * time.Minute,
		ControlPlaneStopTimeout:  2 * time.Minute,
		AttachControlPlaneOutput: true,
	}
	config, err := env.Start()
	t.Cleanup(func() { g.Expect(env.Stop()).To(Succeed()) })
	g.Expect(err).NotTo(HaveOccurred())

	hooks := env.WebhookInstallOptions
	server := webhook.NewServer(webhook.Options{
		Host: hooks.LocalServingHost, Port: hooks.LocalServingPort, CertDir: hooks.LocalServingCertDir,
	})
	manager, err := ctrl.NewManager(config, ctrl.Options{WebhookServer: server, Metrics: metrics.Options{BindAddress: "0"}})
	g.Expect(err).NotTo(HaveOccurred())
	stopped := make(chan error, 1)
	go func() { stopped <- run(t.Context(), manager) }()
	t.Cleanup(func() { g.Expect(<-stopped).To(Succeed()) })
	g.Eventually(func() error { return server.StartedChecker()(nil) }).Should(Succeed())
	return config
}
