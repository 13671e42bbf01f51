"""Admission policies: CEL expressions, configured by API objects, that reject or mutate writes.

``hooks`` joins policies with their bindings, ``params`` finds their parameters, and ``validating`` and
``mutating`` are the plugins. Source of the semantics: k8s.io/apiserver/pkg/admission/plugin/policy; KEP-3488,
KEP-3962.
"""
