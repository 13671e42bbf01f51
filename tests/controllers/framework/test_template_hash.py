import re

from hypothesis import given
from hypothesis import strategies as st
from objects import template

from kube.api.types.apps_v1 import StatefulSet, StatefulSetStatus
from kube.controllers.framework.history import new_revision
from kube.controllers.framework.template_hash import encode_to_name_safe_chars, template_hash


@given(st.text("abcdefgh0123456789", max_size=20), st.none() | st.integers(0, 1000))
def test_the_hash_is_a_valid_label_and_equal_for_equal_templates(image, collisions):
    value = template_hash(template(image), collisions)
    assert re.fullmatch("[bcdfghjklmnpqrstvwxz2456789]{1,10}", value)
    assert value == template_hash(template(image), collisions)


def test_the_collision_count_and_the_template_change_the_hash():
    values = {template_hash(template(image), count) for image in ("a", "b") for count in (None, 0, 1)}
    assert len(values) == 6


def test_the_encoding_keeps_the_length():
    assert encode_to_name_safe_chars("0123456789") == "456789bcdf"


def test_a_stateful_sets_revision_has_the_same_name_before_and_after_its_first_status():
    owners = [StatefulSet(status=StatefulSetStatus(collision_count=count)) for count in (None, 0, 1)]
    first, later, collided = (new_revision(owner, b"{}", 1).metadata.name for owner in owners)
    assert first == later != collided
