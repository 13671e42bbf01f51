"""What the kubelet adds for pods that run a program on the host. ``runtimes.programs`` puts it together."""
