"""Implements the CEL variables `authorizer` and `authorizer.requestResource` with the server's authorizer."""

from typing import Any

from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.admission.attributes import AdmissionAttributes
from kube.apiserver.authentication.interface import service_account_user
from kube.apiserver.authorization import interface
from kube.cel.library.authorizer import (
    AuthorizationDecision,
    AuthorizationQuery,
    AuthorizerValue,
    ResourceCheck,
)


def build_authorizer_cel_variables(
    authorizer: interface.Authorizer, user: UserInfo, attributes: AdmissionAttributes
) -> dict[str, Any]:
    """Returns the CEL variables ``authorizer`` and ``authorizer.requestResource``. Their checks raise
    AuthorizationPendingError if an authorization webhook must be called first.
    """

    def decide_authorization(question: AuthorizationQuery) -> AuthorizationDecision:
        who = user if question.service_account is None else service_account_user(*question.service_account)
        verdict = authorizer.authorize(_to_authorizer_attributes(question, who))
        return AuthorizationDecision(verdict.decision is interface.Decision.ALLOW, verdict.reason)

    resource = attributes.resource
    requested = AuthorizationQuery(
        group=resource.group,
        resource=resource.plural,
        subresource=attributes.subresource,
        namespace=attributes.namespace,
        name=attributes.name,
    )
    return {
        "authorizer": AuthorizerValue(decide_authorization),
        "authorizer.requestResource": ResourceCheck(decide_authorization, requested),
    }


def _to_authorizer_attributes(question: AuthorizationQuery, user: UserInfo) -> interface.Attributes:
    if question.path:
        return interface.Attributes(user=user, verb=question.verb, path=question.path, resource_request=False)
    return interface.Attributes(
        user=user,
        verb=question.verb,
        namespace=question.namespace,
        api_group=question.group,
        api_version="*",
        resource=question.resource,
        subresource=question.subresource,
        name=question.name,
        label_selector=question.label_selector,
        field_selector=question.field_selector,
    )
