"""Objects under keys: compare and swap, preconditions, pages, expiry."""

from itertools import chain

import pytest
from msgspec.structs import replace

from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.errors import ApiError, is_expired
from kube.apimachinery.meta.v1 import Preconditions
from kube.apimachinery.serializer import decode
from kube.apiserver.storage.continue_token import ContinueExpiredError
from kube.apiserver.storage.errors import KeyExistsError, PreconditionError, StorageKeyNotFoundError
from kube.apiserver.storage.etcd3 import Etcd3Storage
from kube.apiserver.storage.interface import ListOptions, Selection
from kube.apiserver.storage.lease_manager import LeaseManager
from kube.base.cause import Cause, because
from kube.store.errors import LeaderChangedError
from tests.apiserver.updates import updated


def with_data(obj, **data):
    return replace(obj, data=data)


def names(result):
    return [entry.object.metadata.name for entry in result.entries]


class TestCreate:
    async def test_the_revision_is_the_resource_version_and_is_not_stored(
        self, etcd3, store, key, config_map
    ):
        entry = await etcd3.create(key("a"), config_map("a", x="y"))
        kv = (await store.range(key("a"))).kvs[0]
        assert entry.object.metadata.resource_version == str(kv.mod_revision) == str(entry.revision)
        assert b"resourceVersion" not in kv.value
        assert decode(ConfigMap, kv.value) == config_map("a", x="y")
        assert kv.value is entry.value

    async def test_creating_an_object_twice_fails(self, etcd3, key, config_map, fill):
        await fill("a")
        with pytest.raises(KeyExistsError):
            await etcd3.create(key("a"), config_map("a"))

    async def test_a_resource_version_is_refused(self, etcd3, key, config_map):
        obj = config_map("a")
        obj = replace(obj, metadata=replace(obj.metadata, resource_version="3"))
        with pytest.raises(ApiError, match="resourceVersion should not be set on objects to be created"):
            await etcd3.create(key("a"), obj)

    async def test_an_entry_records_its_cause(self, etcd3, key, config_map):
        cause = Cause("c1", "test")
        with because(cause):
            entry = await etcd3.create(key("a"), config_map("a"))
        assert entry.cause is cause

    @pytest.mark.leaves_leases
    async def test_an_object_with_a_ttl_has_a_lease(self, etcd3, store, key, config_map):
        await etcd3.create(key("a"), config_map("a"), ttl=60)
        kv = (await store.range(key("a"))).kvs[0]
        assert (await store.time_to_live(kv.lease)).granted_ttl == 63


class TestGet:
    async def test_get_returns_the_created_object(self, etcd3, key, fill):
        (made,) = await fill("a")
        assert (await etcd3.get(key("a"))).object == made.object

    async def test_get_of_a_missing_object_is_not_found(self, etcd3, key):
        with pytest.raises(StorageKeyNotFoundError):
            await etcd3.get(key("a"))

    async def test_an_object_defaulted_on_read_is_encoded_again(self, store, clock):
        class Completes:
            def encode(self, obj):
                raise AssertionError

            def decode(self, value):
                return ConfigMap(data={"default": "1"}), False

        await store.put(b"/registry/x/a", b'{"metadata":{}}')
        entry = await Etcd3Storage(store, b"/registry/x/", Completes(), LeaseManager(store, clock)).get(
            b"/registry/x/a"
        )
        assert b'"default":"1"' in entry.encoded


class TestGuaranteedUpdate:
    async def test_update_stores_what_the_function_returns(self, etcd3, key, fill):
        (made,) = await fill("a")

        async def change(entry):
            return with_data(entry.object, n="1")

        entry = await updated(etcd3, key("a"), change)
        assert entry.revision > made.revision
        assert (await etcd3.get(key("a"))).object == entry.object == with_data(entry.object, n="1")

    async def test_a_lost_race_calls_the_function_again_with_the_winning_state(self, etcd3, key, fill):
        await fill("a")
        seen = []

        async def other(entry):
            return with_data(entry.object, other="1")

        async def change(entry):
            seen.append(dict(entry.object.data))
            if len(seen) == 1:
                await updated(etcd3, key("a"), other)
            return with_data(entry.object, **entry.object.data, mine="1")

        entry = await updated(etcd3, key("a"), change)
        assert seen == [{}, {"other": "1"}]
        assert entry.object.data == {"other": "1", "mine": "1"}

    async def test_an_unchanged_update_writes_nothing(self, etcd3, store, key, fill):
        (made,) = await fill("a")
        before = await store.current_revision()

        async def same(entry):
            return entry.object

        entry = await updated(etcd3, key("a"), same)
        assert entry.revision == made.revision
        assert await store.current_revision() == before

    async def test_update_of_a_missing_object_is_not_found(self, etcd3, key, config_map):
        async def change(entry):
            assert entry is None
            return config_map("a")

        with pytest.raises(StorageKeyNotFoundError):
            await updated(etcd3, key("a"), change)
        entry = await updated(etcd3, key("a"), change, may_create=True)
        assert (await etcd3.get(key("a"))).revision == entry.revision

    @pytest.mark.parametrize(
        ("wanted", "message"),
        [
            (
                Preconditions(uid="other"),
                (
                    "StorageError: invalid object, Code: 4, Key: /registry/configmaps/default/a, ResourceVersion: 0, "
                    "AdditionalErrorMsg: Precondition failed: UID in precondition: other, UID in object meta: uid-a"
                ),
            ),
            (Preconditions(resource_version="1"), "ResourceVersion in precondition: 1"),
        ],
        ids=["uid", "resourceVersion"],
    )
    async def test_update_checks_its_preconditions(self, etcd3, key, fill, wanted, message):
        await fill("a")

        async def change(entry):
            raise AssertionError

        with pytest.raises(PreconditionError) as caught:
            await updated(etcd3, key("a"), change, preconditions=wanted)
        assert message in str(caught.value)

    async def test_a_stale_cached_state_is_judged_again_against_the_live_one(self, etcd3, key, fill):
        (stale,) = await fill("a")

        async def settle(entry):
            return with_data(entry.object, ready="yes")

        await updated(etcd3, key("a"), settle)

        async def change(entry):
            if entry.object.data.get("ready") != "yes":
                raise ValueError("not ready")
            return with_data(entry.object, ready="yes", done="yes")

        etcd3.peek = lambda _: stale
        entry = await updated(etcd3, key("a"), change)
        assert entry.object.data["done"] == "yes"

    async def test_an_error_about_the_live_state_is_raised_after_one_read(self, etcd3, key, fill):
        (cached,) = await fill("a")
        calls = []

        async def change(entry):
            calls.append(entry)
            raise ValueError("no")

        etcd3.peek = lambda _: cached
        with pytest.raises(ValueError, match="no"):
            await updated(etcd3, key("a"), change)
        assert len(calls) == 1

    async def test_a_write_without_a_response_is_not_repeated(self, etcd3, store, key, fill, monkeypatch):
        """It may have succeeded, and the change would be made twice."""
        (cached,) = await fill("a")
        etcd3.peek = lambda _: cached
        put = store.optimistic_put

        async def put_without_answer(*arguments, **options):
            await put(*arguments, **options)
            raise LeaderChangedError

        async def count(entry):
            return with_data(entry.object, n=entry.object.data.get("n", "") + "+")

        monkeypatch.setattr(store, "optimistic_put", put_without_answer)
        with pytest.raises(LeaderChangedError):
            await updated(etcd3, key("a"), count)
        assert (await etcd3.read(key("a"))).object.data == {"n": "+"}

    async def test_a_stale_cached_state_does_not_turn_a_change_into_a_no_op(self, etcd3, key, fill):
        """The change returns the cached state, but the store has a newer one.

        So there is something to write.
        """
        (stale,) = await fill("a")

        async def settle(entry):
            return with_data(entry.object, x="1")

        await updated(etcd3, key("a"), settle)

        async def reset(entry):
            return with_data(entry.object)

        etcd3.peek = lambda _: stale
        entry = await updated(etcd3, key("a"), reset)
        assert entry.object.data == {}
        assert (await etcd3.get(key("a"))).object.data == {}


class TestDelete:
    async def test_the_last_state_has_the_revision_of_the_deletion(self, etcd3, store, key, fill):
        await fill("a")
        gone = await etcd3.delete(key("a"))
        assert gone.object.metadata.resource_version == str(await store.current_revision())
        with pytest.raises(StorageKeyNotFoundError):
            await etcd3.get(key("a"))
        with pytest.raises(StorageKeyNotFoundError):
            await etcd3.delete(key("a"))

    async def test_preconditions_are_not_checked_against_a_stale_cached_state(self, etcd3, key, fill):
        (stale,) = await fill("a")

        async def change(entry):
            return with_data(entry.object, x="1")

        live = await updated(etcd3, key("a"), change)
        etcd3.peek = lambda _: stale
        await etcd3.delete(key("a"), preconditions=Preconditions(resource_version=str(live.revision)))
        with pytest.raises(StorageKeyNotFoundError):
            await etcd3.get(key("a"))

    async def test_delete_checks_its_preconditions(self, etcd3, key, fill):
        await fill("a")
        with pytest.raises(PreconditionError):
            await etcd3.delete(key("a"), preconditions=Preconditions(uid="other"))


async def pages(etcd3, limit, selection=Selection(), **more):  # noqa: B008  # immutable
    """All pages, as lists of names, and the last result."""
    found, token = [], ""
    while True:
        options = ListOptions(selection=selection, limit=limit, continue_=token, **more)
        result = await etcd3.get_list(options)
        found.append(names(result))
        if not result.continue_:
            return found, result
        token = result.continue_


class TestList:
    async def test_pages_show_everything_once_at_one_revision(self, etcd3, fill):
        await fill("a/1", "a/2", "b/1", "a-b/1", "b/2")
        first = await etcd3.get_list(ListOptions(limit=2))
        assert (first.remaining, len(first.entries)) == (3, 2)
        await fill("a/3")
        found, last = await pages(etcd3, 2)
        options = ListOptions(limit=9, continue_=first.continue_)
        rest = await etcd3.get_list(options)
        assert rest.resource_version == first.resource_version
        assert names(first) + names(rest) == ["1", "1", "2", "1", "2"]
        assert first.entries[0].key.endswith(b"/a-b/1")
        assert list(chain(*found)) == ["1", "1", "2", "3", "1", "2"]
        assert last.remaining is None

    async def test_a_list_can_be_limited_to_a_namespace(self, etcd3, fill):
        await fill("a/1", "ab/2", "b/3")
        found, _ = await pages(etcd3, 0, Selection(namespace="a"))
        assert found == [["1"]]

    async def test_a_list_can_be_limited_to_a_name(self, etcd3, fill):
        await fill("a/1", "a/11")
        assert (await pages(etcd3, 0, Selection(namespace="a", name="1")))[0] == [["1"]]
        assert (await pages(etcd3, 0, Selection(namespace="a", name="2")))[0] == [[]]

    async def test_a_filtered_list_fills_the_page_and_omits_the_remaining_count(self, etcd3, fill):
        await fill(*(f"a/{number:02}" for number in range(20)))
        even = Selection(matches=lambda obj: int(obj.metadata.name) % 2 == 0)
        result = await etcd3.get_list(ListOptions(selection=even, limit=3))
        assert names(result) == ["00", "02", "04"]
        assert result.remaining is None
        found, _ = await pages(etcd3, 3, even)
        assert list(chain(*found)) == [f"{number:02}" for number in range(0, 20, 2)]

    async def test_an_exact_revision_of_the_past(self, etcd3, fill, key):
        (made,) = await fill("a/1")
        await etcd3.delete(key("1", "a"))
        options = ListOptions(resource_version=str(made.revision), match="Exact")
        result = await etcd3.get_list(options)
        assert (names(result), result.resource_version) == (["1"], str(made.revision))

    async def test_a_compacted_page_goes_on_inconsistently(self, etcd3, store, fill):
        await fill("a/1", "a/2", "a/3")
        first = await etcd3.get_list(ListOptions(limit=1))
        await fill("a/4")
        await store.compact(await store.current_revision())
        with pytest.raises(ContinueExpiredError) as caught:
            await etcd3.get_list(ListOptions(limit=1, continue_=first.continue_))
        assert is_expired(caught.value)
        rest = await etcd3.get_list(ListOptions(continue_=caught.value.continue_))
        assert names(rest) == ["2", "3", "4"]

    async def test_a_compacted_exact_revision(self, etcd3, store, fill):
        (made, *_) = await fill("a/1", "a/2")
        await store.compact(await store.current_revision())
        options = ListOptions(resource_version=str(made.revision), match="Exact")
        with pytest.raises(ApiError, match="The resourceVersion for the provided list is too old") as caught:
            await etcd3.get_list(options)
        assert caught.value.code == 410

    async def test_an_exact_revision_of_the_future(self, etcd3, store):
        ahead = await store.current_revision() + 5
        options = ListOptions(resource_version=str(ahead), match="Exact")
        with pytest.raises(ApiError, match=f"Too large resource version: {ahead}, current: {ahead - 5}"):
            await etcd3.get_list(options)

    async def test_a_continue_token_knows_its_revision(self, etcd3, fill):
        await fill("a/1", "a/2")
        first = await etcd3.get_list(ListOptions(limit=1))
        options = ListOptions(continue_=first.continue_, resource_version="5")
        with pytest.raises(ApiError, match="specifying resource version is not allowed when using continue"):
            await etcd3.get_list(options)


async def test_a_write_to_a_local_store_is_not_kept_for_its_watch_event(store, etcd3, key, config_map):
    stream = await etcd3.watch_from(1, None)
    created = await etcd3.create(key("a"), config_map("a"))
    stream.cancel()
    [written] = (await store.range(key("a"))).kvs
    assert etcd3.decode_next_version(written) is not created


async def test_a_deletion_after_a_read_from_the_store_causes_no_retry(etcd3, key, config_map):
    await etcd3.create(key("a"), config_map("a"))
    update = etcd3.begin_update(key("a"))
    await update.read()
    await etcd3.delete(key("a"))
    assert not await update.should_retry(ValueError("refused"))
    assert await update.delete() is None
