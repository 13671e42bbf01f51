"""``kube kind``, and its drop-in replacement for the kind binary."""
