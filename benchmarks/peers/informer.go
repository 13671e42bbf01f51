// Runs a client-go informer of a namespace's pods, for the benchmark versus: informer KUBECONFIG NAMESPACE.
// It prints the number of pods, the seconds until its cache has synced, and the server's protocol.
// Build it in a module that requires k8s.io/client-go.
package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

var protocol atomic.Value

type recorder struct{ next http.RoundTripper }

func (r recorder) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := r.next.RoundTrip(request)
	if err == nil {
		protocol.Store(response.Proto)
	}
	return response, err
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func main() {
	config, err := clientcmd.BuildConfigFromFlags("", os.Args[1])
	check(err)
	scheme := runtime.NewScheme()
	check(corev1.AddToScheme(scheme))
	config.APIPath, config.GroupVersion = "/api", &corev1.SchemeGroupVersion
	config.ContentType = runtime.ContentTypeProtobuf
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return recorder{next} })
	client, err := rest.RESTClientFor(config)
	check(err)

	source := cache.NewListWatchFromClient(client, "pods", os.Args[2], fields.Everything())
	informer := cache.NewSharedInformer(source, &corev1.Pod{}, 0)
	began := time.Now()
	go informer.RunWithContext(context.Background())
	for !informer.HasSynced() { // WaitForCacheSync polls only every 100 ms
		time.Sleep(time.Millisecond)
	}
	seconds := time.Since(began).Seconds()
	fmt.Println(len(informer.GetStore().ListKeys()), seconds, protocol.Load())
}
