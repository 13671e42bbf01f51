"""Server-side apply: tracks which manager owns each field of an object, and merges applied configurations.

Everything works on JSON trees under a schema. Source of the semantics: sigs.k8s.io/structured-merge-diff and
k8s.io/apimachinery/pkg/util/managedfields.
"""
