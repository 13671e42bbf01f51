"""Tracks which mutating webhooks and policies must be reinvoked because a later one changed the object.

Source of the semantics: reinvocation.go in k8s.io/apiserver/pkg/admission and in its plugin/webhook/mutating;
KEP-1144.
"""

from typing import Any

from msgspec import Struct, field

from kube.api.validation_base.equality import semantic_equal
from kube.apiserver.admission.context import AdmissionContext, ReinvocationState


class PluginReinvocationState(Struct):
    """Tracks which of an admission plugin's webhooks or policies must be called again for one request."""

    reinvocation: ReinvocationState
    last: Any = None
    """The object as it was after this plugin's first admission pass."""
    seen_by: set[str] = field(default_factory=set)
    """The webhooks or policies that have seen the object since its last change. Only those with
    reinvocationPolicy IfNeeded are tracked.
    """
    due: set[str] = field(default_factory=set)
    """The webhooks or policies that must be reinvoked."""

    def begin_admission_pass(self, obj: Any) -> None:
        """Starts a pass of mutating admission."""
        if self.reinvocation.is_second and not semantic_equal(self.last, obj):
            # The object changed after the first pass, so the IfNeeded webhooks or policies run again.
            self.require_reinvocation()

    def should_call_plugin(self, name: str) -> bool:
        """Returns whether to call the named webhook or policy. The first round of admission calls all of
        them. The second calls only those marked for reinvocation.
        """
        return not self.reinvocation.is_second or name in self.due

    def record_call(self, name: str, *, changed: bool, again: bool) -> None:
        """Records that a mutating webhook or policy was called. `again` is true if its reinvocationPolicy is
        IfNeeded.
        """
        if changed:
            self.require_reinvocation()
            self.reinvocation.is_wanted = True
        if again:
            self.seen_by.add(name)

    def require_reinvocation(self) -> None:
        self.due |= self.seen_by
        self.seen_by = set()


def get_plugin_reinvocation_state(ctx: AdmissionContext, plugin: str) -> PluginReinvocationState:
    """Returns the state that tracks which of the plugin's webhooks or policies must be called again for this
    request. Creates the state on first use.
    """
    found: PluginReinvocationState | None = ctx.reinvocation.states.get(plugin)
    if found is None:
        found = ctx.reinvocation.states[plugin] = PluginReinvocationState(ctx.reinvocation)
    return found
