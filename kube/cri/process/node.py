"""A node runtime that runs programs of the host in place of container images (see ``kube.cri.node_runtime``)."""

from functools import partial

from kube.cri.node_runtime import NodeRuntime, NodeRuntimeOptions
from kube.cri.oci import node as oci
from kube.cri.oci.host_images import HostImageService
from kube.cri.process.automatic import AutomaticContainerManager
from kube.cri.process.containers import HostProgramContainerManager
from kube.cri.process.images import HostProgramImageService
from kube.cri.programs.references import RUNTIME
from kube.cri.programs.runner import HostProgramRunner

run_test_container = partial(oci.run_test_container, in_memory=True)


def make(options: NodeRuntimeOptions) -> NodeRuntime:
    programs = options.programs or HostProgramRunner((), options.clock, lambda: None)
    others = HostProgramImageService(programs, options.clock)
    images = HostImageService(lambda: (*programs.rules, *options.host_images), others)
    containers = AutomaticContainerManager if options.is_automatic else HostProgramContainerManager
    return oci.OciNode(options, images, RUNTIME, partial(containers, programs))
