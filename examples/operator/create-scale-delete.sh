#!/bin/sh
# A test for kube shake: it changes a site, and waits for the operator after each change.
set -e
export GOGC=off  # kubectl's startup takes most of a trial, and is faster without garbage collection.

pages() {
    kubectl apply --server-side --validate=false -f - <<END
apiVersion: example.com/v1
kind: Site
metadata: {name: blog}
spec: {pages: $1}
END
    kubectl wait site/blog --for="jsonpath={.status.pages}=$1" --timeout=60s
}

pages 2
pages 1
pages 2
kubectl delete site blog --timeout=60s
