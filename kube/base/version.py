"""The version of this package, and the Kubernetes version that it implements."""

VERSION = "0.4.0.dev0"

KUBERNETES_MAJOR = "1"
KUBERNETES_MINOR = "37"
KUBERNETES_GIT_VERSION = "v1.37.0"
