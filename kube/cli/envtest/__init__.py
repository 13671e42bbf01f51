"""``kube envtest``, and its drop-in replacements for the etcd and kube-apiserver binaries."""
