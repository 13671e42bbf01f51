"""Refuses to start a store member if its data directory belongs to one member, but its name and address to another."""

from contextlib import suppress

from kube.etcd.member.bootstrap import BootstrapError
from kube.store.errors import StoreError
from kube.store.membership import MemberTable
from kube.store.raft.messages import ConfChange
from kube.store.raft.storage import StableStorage
from kube.store.requests import MemberAttributes


def load_member_table(storage: StableStorage) -> MemberTable:
    """Reconstructs the list of cluster members from the snapshot and the committed entries in storage. It may
    be outdated.
    """
    snapshot = storage.snapshot()
    table = MemberTable(getattr(snapshot.data, "members", ()), getattr(snapshot.data, "removed_members", ()))
    last = min(storage.hard_state.commit, storage.last_index())
    for entry in storage.entries(max(snapshot.index + 1, storage.first_index()), last + 1):
        if isinstance(entry.data, ConfChange):
            with suppress(StoreError):  # skip invalid changes, as the state machine did
                table = table.with_change(entry.data)
        elif isinstance(entry.data, MemberAttributes):
            table = table.with_published_attributes(entry.data.id, entry.data.name, entry.data.client_urls)
    return table


def check_member_identity(table: MemberTable, member: int, name: str, urls: tuple[str, ...]) -> None:
    """Raises BootstrapError if one member's data directory is started with another member's flags.

    ``member`` owns the directory. ``name`` and ``urls`` come from the flags. etcd has no such check.
    """
    own = next((each for each in table.members if each.id == member), None)
    if own is None:
        return
    has_own_url = not set(own.peer_urls).isdisjoint(urls)
    if has_own_url or own.name == name:
        return
    for other in table.members:
        # A member without a name is recognized by its URLs alone.
        if other.id != member and set(other.peer_urls) & set(urls) and other.name in {"", name}:
            raise BootstrapError(
                f"the data directory belongs to member {own.name or ', '.join(own.peer_urls)} ({member:x}), "
                f"and {name} at {', '.join(urls)} is a different member ({other.id:x}): name the --data-dir "
                f"of {name}, or give the flags of the member that owns the directory"
            )
