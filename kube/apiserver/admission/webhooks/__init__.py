"""Admission webhooks: external services that mutate or reject writes.

``hooks`` parses the configurations, ``reviews`` encodes and decodes AdmissionReviews, ``caller`` sends them,
and ``mutating`` and ``validating`` are the two plugins. Source of the semantics:
k8s.io/apiserver/pkg/admission/plugin/webhook.
"""
