"""The public side of coroutines that run as containers. The runtime's side is ``kube.cri.programs``."""
