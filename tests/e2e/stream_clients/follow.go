// Follows a stream with client-go, and prints a line for each event or log line: follow KUBECONFIG STREAM.
package main

import (
	"context"
	"fmt"
	"io"
	"os"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	core := kubernetes.NewForConfigOrDie(must(clientcmd.BuildConfigFromFlags("", os.Args[1]))).CoreV1()
	stream, yes := os.Args[2], true
	if stream == "log" {
		request := core.Pods("default").GetLogs("talker", &corev1.PodLogOptions{Follow: true})
		must(io.Copy(os.Stdout, must(request.Stream(context.Background()))))
		return
	}
	options := metav1.ListOptions{AllowWatchBookmarks: stream != "plain"}
	if stream == "list" {
		options.SendInitialEvents, options.ResourceVersionMatch = &yes, metav1.ResourceVersionMatchNotOlderThan
	}
	for event := range must(core.ConfigMaps("default").Watch(context.Background(), options)).ResultChan() {
		fmt.Println(event.Type, event.Object.(*corev1.ConfigMap).Name)
	}
}
