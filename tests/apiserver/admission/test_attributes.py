"""Webhooks and expressions get the whole request, and an expression's authorizer gets the whole question."""

import json

import pytest

from kube.api.admission.expressions import CONDITION_RESULT_TYPES, AdmissionCelCompiler
from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.meta.v1 import DeleteOptions, GroupVersionKind, GroupVersionResource
from kube.apiserver.admission.attributes import build_admission_request, build_attributes
from kube.apiserver.admission.authorization import build_authorizer_cel_variables
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.evaluation import Activation
from kube.apiserver.authorization.interface import Attributes
from kube.base.chance import SeededRandom
from kube.client.interface import RequestOptions
from tests.permissions import Permissions
from tests.variants import vary

JANE = UserInfo(username="jane")
SCALERS = "horizontalpodautoscalers"


@pytest.fixture
def ctx(table):
    resource = table.get("autoscaling", "v2", SCALERS)
    where = {"namespace": "shop", "name": "web", "subresource": "status"}
    return AdmissionContext(JANE, resource, 0.0, SeededRandom(1), operation="UPDATE", **where)


def test_a_review_names_the_requested_and_the_matched_version(ctx, table):
    review = build_admission_request(ctx, build_attributes(ctx), table.get("autoscaling", "v1", SCALERS))
    assert review.kind == GroupVersionKind(group="autoscaling", version="v1", kind="HorizontalPodAutoscaler")
    assert review.resource == GroupVersionResource(group="autoscaling", version="v1", resource=SCALERS)
    assert review.request_resource == vary(review.resource, version="v2")
    assert (review.namespace, review.sub_resource, review.request_sub_resource) == (
        "shop",
        "status",
        "status",
    )


@pytest.mark.parametrize(("operation", "options", "expected"), [
    ("UPDATE", {"field_validation": "Strict"}, {"kind": "UpdateOptions", "fieldValidation": "Strict"}),
    ("DELETE", {"delete": DeleteOptions(kind="", api_version="v1", ignore_store_read_error_with_cluster_breaking_potential=True)}, {"kind": "DeleteOptions"}),
])  # fmt: skip
def test_a_review_has_the_options_of_the_request(ctx, operation, options, expected):
    ctx = vary(ctx, operation=operation, options=RequestOptions(**options), dry_run=True)
    review = build_admission_request(ctx, build_attributes(ctx), ctx.resource)
    assert json.loads(bytes(review.options)) == {
        "apiVersion": "meta.k8s.io/v1",
        "dryRun": ["All"],
        **expected,
    }


ON_REQUEST = {
    "api_group": "autoscaling",
    "resource": SCALERS,
    "subresource": "status",
    "namespace": "shop",
    "name": "web",
}


@pytest.mark.parametrize(("check", "needed"), [
    ("path('/healthz')", {"path": "/healthz", "resource_request": False}),
    ("requestResource", {"api_version": "*", **ON_REQUEST}),
    ("requestResource.labelSelector('a=b').fieldSelector('c=d')", {"api_version": "*", "label_selector": "a=b", "field_selector": "c=d", **ON_REQUEST}),
])  # fmt: skip
def test_a_check_needs_exactly_its_permission(ctx, check, needed):
    expression = AdmissionCelCompiler(params=False).compile(
        f"authorizer.{check}.check('get').allowed()", CONDITION_RESULT_TYPES
    )

    def is_allowed(permissions):
        variables = build_authorizer_cel_variables(permissions, JANE, build_attributes(ctx))
        return Activation(
            dict.fromkeys(("object", "oldObject", "namespaceObject", "request")) | variables, 10_000_000
        ).run(expression)

    permissions = Permissions(Attributes(user=JANE, verb="get", **needed))
    assert is_allowed(permissions) is True
    assert not any(map(is_allowed, permissions.iter_neighbours()))
