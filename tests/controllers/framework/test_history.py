"""Pod templates are stored in ControllerRevisions, and read back."""

from msgspec.structs import replace

from kube.api.types.apps_v1 import DaemonSet, DaemonSetSpec
from kube.api.types.core_v1 import Container, PodSpec, PodTemplateSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.framework.history import build_template_restore_patch, decode_template, new_revision
from tests.work import record_calls


def test_a_template_is_decoded_once_for_each_content_of_a_revision():
    for image, is_known in (("history:1", False), ("history:2", False), ("history:1", True)):
        template = PodTemplateSpec(spec=PodSpec(containers=(Container(name="c", image=image),)))
        owner = DaemonSet(metadata=ObjectMeta(name="web", uid="1"), spec=DaemonSetSpec(template=template))
        revision = new_revision(owner, build_template_restore_patch(owner), 1)
        with record_calls() as calls:
            assert decode_template(replace(revision, metadata=ObjectMeta(name="same"))) == template
        assert not is_known or "decode" not in calls
