"""A node whose containers are programs of its host (see ``kube.cri.node_runtime``)."""

from functools import partial

from kube.cri.node_runtime import NodeOptions, NodeRuntime
from kube.cri.oci import node as oci
from kube.cri.oci.host_images import HostImageService, MountableImageService
from kube.cri.process.containers import ProgramContainers
from kube.cri.process.images import ProgramImages
from kube.cri.programs.references import RUNTIME
from kube.cri.programs.runner import HostPrograms

trial = partial(oci.trial, in_memory=True)


def make(options: NodeOptions) -> NodeRuntime:
    programs = options.programs or HostPrograms((), options.clock, lambda: None)
    images: MountableImageService = ProgramImages(programs, options.clock)
    if options.host_images:
        images = HostImageService(options.host_images, images, programs.find_rule)
    return oci.OciNode(options, images, RUNTIME, partial(ProgramContainers, programs))
