"""Query parameters are converted to options. Invalid ones get upstream's errors."""

import pytest

from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import DeleteOptions
from kube.apiserver.endpoints.options import field_manager_from_user_agent, parse_options
from kube.apiserver.http.messages import parse_query
from kube.client.interface import NO_OPTIONS, RequestOptions

VERBS = ("get", "list", "watch", "create", "update", "patch", "delete", "deletecollection")


@pytest.mark.parametrize("verb", VERBS)
def test_an_empty_query_gives_no_options(verb):
    assert parse_options(verb, {}) is NO_OPTIONS


@pytest.mark.parametrize(
    ("verb", "query", "expected"),
    [
        ("get", "resourceVersion=12", RequestOptions(resource_version="12")),
        ("get", "resourceVersion=", RequestOptions(resource_version="")),
        ("get", "pretty=true&limit=x", RequestOptions()),
        (
            "list",
            "labelSelector=a%3Db%2Cc&fieldSelector=spec.nodeName%3Dn&limit=500&continue=abc&timeoutSeconds=10",
            RequestOptions(
                label_selector="a=b,c", field_selector="spec.nodeName=n", limit=500, continue_="abc", timeout_seconds=10
            ),
        ),
        (
            "list",
            "resourceVersion=5&resourceVersionMatch=Exact",
            RequestOptions(resource_version="5", resource_version_match="Exact"),
        ),
        (
            "watch",
            "allowWatchBookmarks=true&resourceVersion=7&timeoutSeconds=%2B5",
            RequestOptions(allow_watch_bookmarks=True, resource_version="7", timeout_seconds=5),
        ),
        (
            "watch",
            "sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=1",
            RequestOptions(
                send_initial_events=True, resource_version_match="NotOlderThan", allow_watch_bookmarks=True
            ),
        ),
        (
            "create",
            "dryRun=All&fieldManager=me&fieldValidation=Strict&force=true",
            RequestOptions(dry_run=True, field_manager="me", field_validation="Strict"),
        ),
        ("patch", "force=true&fieldManager=m", RequestOptions(force=True, field_manager="m")),
        ("patch", "force=false", RequestOptions(force=False)),
        (
            "delete",
            "gracePeriodSeconds=0&propagationPolicy=Foreground&dryRun=All",
            RequestOptions(
                dry_run=True,
                delete=DeleteOptions(grace_period_seconds=0, propagation_policy="Foreground", dry_run=("All",)),
            ),
        ),
        (
            "deletecollection",
            "labelSelector=a&orphanDependents=true",
            RequestOptions(label_selector="a", delete=DeleteOptions(orphan_dependents=True)),
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)  # fmt: skip
def test_query_parameters_are_parsed_into_options(verb, query, expected):
    assert parse_options(verb, parse_query(query)) == expected


@pytest.mark.parametrize(
    ("verb", "query", "code", "message"),
    [
        ("list", "limit=abc", 400, 'strconv.ParseInt: parsing "abc": invalid syntax'),
        ("list", "limit=", 400, 'strconv.ParseInt: parsing "": invalid syntax'),
        ("list", "limit=1_0", 400, 'strconv.ParseInt: parsing "1_0": invalid syntax'),
        ("list", "limit=9223372036854775808", 400, 'strconv.ParseInt: parsing "9223372036854775808": value out of range'),
        ("list", "limit=" + "9" * 5000, 400, f'strconv.ParseInt: parsing "{"9" * 5000}": value out of range'),
        ("watch", "timeoutSeconds=1.5", 400, 'strconv.ParseInt: parsing "1.5": invalid syntax'),
        (
            "create", "dryRun=Some", 422,
            'CreateOptions.meta.k8s.io "" is invalid: dryRun: Unsupported value: ["Some"]: supported values: "All"',
        ),
        (
            "update", "fieldValidation=Maybe", 422,
            'UpdateOptions.meta.k8s.io "" is invalid: fieldValidation: Unsupported value: "Maybe": supported values: "", "Ignore", "Strict", "Warn"',
        ),
        (
            "patch", "fieldManager=a%0Ab", 422,
            'PatchOptions.meta.k8s.io "" is invalid: fieldManager: Invalid value: "a\\nb": invalid character U+000A (at position 1)',
        ),
        (
            "list", "resourceVersionMatch=Exact", 422,
            'ListOptions.meta.k8s.io "" is invalid: resourceVersionMatch: Forbidden: resourceVersionMatch is forbidden unless resourceVersion is provided',
        ),
        (
            "list", "sendInitialEvents=true", 422,
            'ListOptions.meta.k8s.io "" is invalid: sendInitialEvents: Forbidden: sendInitialEvents is forbidden for list',
        ),
        (
            "watch", "sendInitialEvents=true", 422,
            'ListOptions.meta.k8s.io "" is invalid: resourceVersionMatch: Forbidden: sendInitialEvents requires setting resourceVersionMatch to NotOlderThan',
        ),
        (
            "delete", "propagationPolicy=Sideways", 422,
            'DeleteOptions.meta.k8s.io "" is invalid: propagationPolicy: Unsupported value: "Sideways": supported values: "Foreground", "Background", "Orphan", "nil"',
        ),
        (
            "delete", "propagationPolicy=Orphan&orphanDependents=true", 422,
            'DeleteOptions.meta.k8s.io "" is invalid: propagationPolicy: Invalid value: "Orphan": orphanDependents and deletionPropagation cannot be both set',
        ),
    ],
    ids=lambda value: value[:40] if isinstance(value, str) else "",
)  # fmt: skip
def test_invalid_query_parameters_are_rejected(verb, query, code, message):
    with pytest.raises(ApiError) as caught:
        parse_options(verb, parse_query(query))
    assert (caught.value.code, caught.value.message) == (code, message)


@pytest.mark.parametrize(
    ("agent", "manager"),
    [
        ("kubectl/v1.37.0 (linux/amd64) kubernetes/abc", "kubectl"),
        ("curl", "curl"),
        ("", ""),
        ("a\tb/1", "ab"),
        ("x" * 200, "x" * 128),
    ],
)
def test_the_user_agent_gives_the_field_manager(agent, manager):
    assert field_manager_from_user_agent(agent) == manager


@pytest.mark.parametrize(("parameters", "is_read"), [(10_000, True), (10_001, False)])
def test_a_query_with_too_many_parameters_is_ignored(parameters, is_read):
    query = "&".join(["limit=5", *["a=b"] * (parameters - 1)])
    assert parse_options("list", parse_query(query)).limit == (5 if is_read else 0)
