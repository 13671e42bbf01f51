// An operator that runs a Job for each Backup, and reports its outcome.
package main

import (
	"context"
	"errors"
	"log"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log/zap"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

func main() {
	ctrl.SetLogger(zap.New())
	manager, err := ctrl.NewManager(ctrl.GetConfigOrDie(), ctrl.Options{})
	if err != nil {
		log.Fatal(err)
	}
	if err := run(ctrl.SetupSignalHandler(), manager); err != nil {
		log.Fatal(err)
	}
}

// run serves the webhook and reconciles Backups until ctx is cancelled.
func run(ctx context.Context, manager ctrl.Manager) error {
	if err := ctrl.NewWebhookManagedBy(manager, &Backup{}).WithValidator(validator{}).Complete(); err != nil {
		return err
	}
	backups := reconcile.AsReconciler(manager.GetClient(), reconciler{manager.GetClient()})
	if err := ctrl.NewControllerManagedBy(manager).For(&Backup{}).Owns(&batchv1.Job{}).Complete(backups); err != nil {
		return err
	}
	return manager.Start(ctx)
}

type reconciler struct{ client.Client }

func (r reconciler) Reconcile(ctx context.Context, backup *Backup) (ctrl.Result, error) {
	if backup.DeletionTimestamp != nil {
		return ctrl.Result{}, nil // The garbage collector deletes the Job.
	}
	job := &batchv1.Job{}
	err := r.Get(ctx, client.ObjectKeyFromObject(backup), job)
	if apierrors.IsNotFound(err) {
		return ctrl.Result{}, r.createJob(ctx, backup)
	}
	if err != nil || backup.Status.Phase == phaseOf(job) {
		return ctrl.Result{}, err
	}
	backup.Status.Phase = phaseOf(job)
	return ctrl.Result{}, r.Status().Update(ctx, backup)
}

func (r reconciler) createJob(ctx context.Context, backup *Backup) error {
	job := &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{Namespace: backup.Namespace, Name: backup.Name},
		Spec: batchv1.JobSpec{
			ActiveDeadlineSeconds: new(int64(3600)),
			Template: corev1.PodTemplateSpec{Spec: corev1.PodSpec{
				RestartPolicy: corev1.RestartPolicyNever,
				Containers:    []corev1.Container{{Name: "backup", Image: backup.Spec.Image}},
			}},
		},
	}
	if err := ctrl.SetControllerReference(backup, job, r.Scheme()); err != nil {
		return err
	}
	// The cache may not have seen a Job that an earlier call created.
	return client.IgnoreAlreadyExists(r.Create(ctx, job))
}

func phaseOf(job *batchv1.Job) string {
	for _, condition := range job.Status.Conditions {
		ended := condition.Type == batchv1.JobComplete || condition.Type == batchv1.JobFailed
		if ended && condition.Status == corev1.ConditionTrue {
			return string(condition.Type)
		}
	}
	return "Running"
}

type validator struct{}

func (validator) ValidateCreate(_ context.Context, backup *Backup) (admission.Warnings, error) {
	if strings.HasSuffix(backup.Spec.Image, ":latest") {
		return nil, errors.New("spec.image must name a version, not latest")
	}
	return nil, nil
}

func (validator) ValidateUpdate(_ context.Context, old, backup *Backup) (admission.Warnings, error) {
	if old.Spec != backup.Spec {
		return nil, errors.New("spec is immutable")
	}
	return nil, nil
}

func (validator) ValidateDelete(context.Context, *Backup) (admission.Warnings, error) {
	return nil, nil
}
