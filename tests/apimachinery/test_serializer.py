import importlib
import pkgutil
import re
from collections.abc import Callable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor, wait
from typing import Any

import msgspec
import pytest

from kube.api import types
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.apimachinery import serializer
from kube.apimachinery.json.body_limits import MAX_DEPTH, enforce_body_limits
from kube.apimachinery.json.shapes import GoStructDecoder, go_decoder_for_type
from kube.apimachinery.meta import v1 as meta_v1
from kube.apimachinery.meta.struct import EMPTY_MAP, ApiStruct, Int32, Int64, IntOrString, always, shared
from kube.apimachinery.quantity import Quantity
from kube.apimachinery.serializer import DecodeError, decode, decode_strict, encode
from kube.apimachinery.time import ZERO_TIME, Duration, MicroTime, Time


class Port(ApiStruct, frozen=True, kw_only=True, rename={"container_port": "containerPort"}):
    name: str = ""
    container_port: Int32 = always(0)
    target: IntOrString = 0


class Spec(ApiStruct, frozen=True, kw_only=True, rename={"host_network": "hostNetwork"}):
    ports: tuple[Port, ...] = ()
    args: tuple[str, ...] = ()
    limits: Mapping[str, Quantity] = EMPTY_MAP
    labels: Mapping[str, str] = EMPTY_MAP
    data: Mapping[str, bytes] = EMPTY_MAP
    host_network: bool = False
    priority: Int32 | None = None
    big: Int64 = 0
    ratio: float | None = None
    at: Time | None = None
    since: MicroTime | None = None
    period: Duration | None = None
    extra: msgspec.Raw = msgspec.Raw()
    either: Port | tuple[Port, ...] | bool | None = None
    nested: Spec | None = None


class Thing(ApiStruct, frozen=True, kw_only=True, rename={"api_version": "apiVersion"}):
    kind: str = always("Thing")
    api_version: str = always("v1")
    metadata: meta_v1.ObjectMeta = shared(meta_v1.ObjectMeta)
    spec: Spec = shared(Spec)


def stored(spec: str) -> Any:
    """The spec as it is encoded again."""
    return msgspec.json.decode(encode(decode(Thing, b'{"spec":%s}' % spec.encode())))["spec"]


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ("{}", {}),
        ("null", {}),
        ('{"limits":{"cpu":"0.5","b":2,"c":0.25}}', {"limits": {"cpu": "500m", "b": "2", "c": "250m"}}),
        ('{"limits":{"cpu":null}}', {"limits": {"cpu": "0"}}),
        ('{"labels":null,"args":null,"ports":null,"hostNetwork":null,"priority":null,"at":null}', {}),
        ('{"labels":{"b":null,"a":"x"}}', {"labels": {"a": "x", "b": ""}}),
        ('{"args":[null,"x"]}', {"args": ["", "x"]}),
        ('{"ports":[null]}', {"ports": [{"containerPort": 0}]}),
        ('{"ports":[{"containerPort":null}]}', {"ports": [{"containerPort": 0}]}),
        ('{"at":"2024-01-01T00:00:00+01:00"}', {"at": "2023-12-31T23:00:00Z"}),
        ('{"since":"2024-01-01T00:00:00.000001Z"}', {"since": "2024-01-01T00:00:00.000001Z"}),
        (
            '{"at":"0001-01-01T01:00:00+01:00","since":"0001-01-01T00:00:00.000000Z"}',
            {"at": None, "since": None},
        ),
        ('{"period":"90s"}', {"period": "1m30s"}),
        (
            '{"ports":[{"containerPort":1,"target":"http"}]}',
            {"ports": [{"containerPort": 1, "target": "http"}]},
        ),
        ('{"data":{"a":"eA==","b":null}}', {"data": {"a": "eA==", "b": ""}}),
        ('{"either":true,"args":null}', {"either": True}),
        ('{"either":[{"containerPort":1}],"args":null}', {"either": [{"containerPort": 1}]}),
        ('{"extra":{"b":[1.50,null]},"args":null}', {"extra": {"b": [1.5, None]}}),
        ('{"nested":{"nested":{"args":null}}}', {"nested": {"nested": {}}}),
        ('{"priority":0}', {"priority": 0}),
    ],
)
def test_what_is_stored_of_null_zero_and_uncanonical_input(spec, expected):
    assert stored(spec) == expected


@pytest.mark.parametrize(("given", "nearest"), [(2**31, 2**31 - 1), (-(2**70), -(2**31))])
def test_an_int_or_string_beyond_int32_is_refused_but_what_is_stored_can_be_read(given, nearest):
    body = b'{"spec":{"ports":[{"target":%d}]}}' % given
    message = (
        f"json: cannot unmarshal number {given} into Go struct field Port.spec.ports.target of type int32"
    )
    with pytest.raises(DecodeError, match=f"^{message}$"):
        decode_strict(Thing, body)
    assert decode(Thing, body).spec.ports[0].target == nearest


@pytest.mark.parametrize(
    ("given", "int32", "int64"),
    [
        ("2147483648", -(2**31), 2**31),
        ("4294967301", 5, 2**32 + 5),
        ("-2147483649", 2**31 - 1, -(2**31) - 1),
        ("9223372036854775807", -1, 2**63 - 1),
        ("9223372036854775808", 0, -(2**63)),
        ("1e300", 0, -(2**63)),
        ("1e3", 1000, 1000),
    ],
)
def test_a_number_of_an_untyped_object_is_converted_as_in_go(given, int32, int64):
    body = b'{"spec":{"priority":%s,"big":%s}}' % (given.encode(), given.encode())
    spec = decode_strict(Thing, body, converts=True).object.spec
    assert (spec.priority, spec.big) == (int32, int64)


@pytest.mark.parametrize(
    ("given", "shown"), [("9223372036854775808", "9223372036854776000"), (f"{10**25}", "1e+25")]
)
def test_an_int_or_string_of_an_untyped_object_has_been_rounded(given, shown):
    body = b'{"spec":{"ports":[{"target":%s}]}}' % given.encode()
    with pytest.raises(DecodeError, match=re.escape(f"cannot unmarshal number {shown} into")):
        decode_strict(Thing, body, converts=True)


def test_a_zero_time_is_kept_where_upstream_tells_it_from_none():
    zero = b'"0001-01-01T00:00:00Z"'
    metadata = decode(meta_v1.ObjectMeta, b'{"creationTimestamp":%s,"deletionTimestamp":%s}' % (zero, zero))
    assert metadata.creation_timestamp is None
    assert metadata.deletion_timestamp is ZERO_TIME
    assert not metadata.deletion_timestamp
    assert encode(metadata) == b'{"deletionTimestamp":null}'
    condition = decode(meta_v1.Condition, b'{"lastTransitionTime":%s}' % zero)
    assert condition.last_transition_time is None


def test_map_keys_are_written_sorted():
    thing = decode(Thing, b'{"spec":{"labels":{"b":"1","a":"2"}}}')
    assert encode(thing) == (
        b'{"kind":"Thing","apiVersion":"v1","metadata":{},"spec":{"labels":{"a":"2","b":"1"}}}'
    )


def test_read_only_maps_are_written():
    assert encode({"a": EMPTY_MAP}) == b'{"a":{}}'
    with pytest.raises(TypeError, match="object has no JSON form"):
        encode(object())


def test_raw_text_survives_the_slow_path():
    thing = decode(Thing, b'{"spec":{"args":null,"extra":{"a":1.50}}}')
    assert bytes(thing.spec.extra) == b'{"a":1.50}'


_UNKNOWN = b'{"spec":{"foo":1,"ports":[{"containerPort":1},{"bar":2}],"nested":{"baz":{}}},"metadata":{"x":null},"top":1}'
_REPEATED = (
    b'{"spec":{"labels":{"a":"1","a":"2"},"ports":[{"name":"x","name":"y"}]},"kind":"Thing","kind":"Thing"}'
)


@pytest.mark.parametrize(
    ("body", "problems"),
    [
        (
            _UNKNOWN,
            (
                'unknown field "spec.foo"',
                'unknown field "spec.ports[1].bar"',
                'unknown field "spec.nested.baz"',
                'unknown field "metadata.x"',
                'unknown field "top"',
            ),
        ),
        (
            _REPEATED,
            (
                'duplicate field "spec.labels.a"',
                'duplicate field "spec.ports[0].name"',
                'duplicate field "kind"',
            ),
        ),
        (b'{"spec":{"bar":1,"bar":2}}', ('unknown field "spec.bar"',)),
        (b'{"spec":{"either":{"bar":1},"nested":{"bar":2}}}', ('unknown field "spec.nested.bar"',)),
        (b'{"spec":{"labels":{"a":"\\u003c"}}}', ()),
    ],
)
def test_unknown_and_repeated_fields_are_named(body, problems):
    strict = decode_strict(Thing, body, serializer.STRICT)
    assert strict.problems == problems
    assert decode_strict(Thing, body, serializer.WARN) == strict
    assert decode_strict(Thing, body, serializer.IGNORE).problems == ()
    assert decode(Thing, body) == strict.object


def test_the_last_of_duplicate_fields_wins():
    thing = decode_strict(Thing, _REPEATED).object
    assert thing.spec.labels == {"a": "2"}
    assert thing.spec.ports[0].name == "y"


def test_at_most_a_hundred_problems_are_reported():
    body = b'{"spec":{%s}}' % b",".join(b'"x%d":1' % index for index in range(150))
    assert len(decode_strict(Thing, body).problems) == 100


def test_strict_failure_lists_the_problems():
    assert serializer.strict_decoding_message(('unknown field "a"', 'duplicate field "b"')) == (
        'strict decoding error: unknown field "a", duplicate field "b"'
    )


@pytest.mark.parametrize(
    ("body", "message"),
    [
        (
            '{"spec":{"hostNetwork":"x"}}',
            "json: cannot unmarshal string into Go struct field Spec.spec.hostNetwork of type bool",
        ),
        (
            '{"spec":{"args":"x"}}',
            "json: cannot unmarshal string into Go struct field Spec.spec.args of type []string",
        ),
        (
            '{"spec":{"args":[1]}}',
            "json: cannot unmarshal number into Go struct field Spec.spec.args of type string",
        ),
        (
            '{"spec":{"labels":{"a":true}}}',
            "json: cannot unmarshal bool into Go struct field Spec.spec.labels of type string",
        ),
        (
            '{"spec":{"labels":[]}}',
            "json: cannot unmarshal array into Go struct field Spec.spec.labels of type map[string]string",
        ),
        (
            '{"spec":{"priority":2147483648}}',
            "json: cannot unmarshal number 2147483648 into Go struct field Spec.spec.priority of type int32",
        ),
        (
            '{"spec":{"priority":1.5}}',
            "json: cannot unmarshal number 1.5 into Go struct field Spec.spec.priority of type int32",
        ),
        (
            '{"spec":{"big":9223372036854775808}}',
            "json: cannot unmarshal number 9223372036854775808 into Go struct field Spec.spec.big of type int64",
        ),
        (
            '{"spec":{"ports":[{"containerPort":"80"}]}}',
            "json: cannot unmarshal string into Go struct field Port.spec.ports.containerPort of type int32",
        ),
        (
            '{"spec":{"ports":[{"target":{}}]}}',
            "json: cannot unmarshal object into Go struct field Port.spec.ports.target of type int32",
        ),
        (
            '{"spec":{"ports":[1]}}',
            "json: cannot unmarshal number into Go struct field Spec.spec.ports of type test_serializer.Port",
        ),
        (
            '{"spec":{"ratio":"1"}}',
            "json: cannot unmarshal string into Go struct field Spec.spec.ratio of type float64",
        ),
        (
            '{"spec":{"at":1}}',
            "json: cannot unmarshal number into Go struct field Spec.spec.at of type string",
        ),
        (
            '{"spec":{"at":"x"}}',
            'parsing time "x" as "2006-01-02T15:04:05Z07:00": cannot parse "x" as "2006"',
        ),
        ('{"spec":{"period":"1d"}}', 'time: unknown unit "d" in duration "1d"'),
        (
            '{"spec":{"limits":{"cpu":"x"}}}',
            "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'",
        ),
        (
            '{"spec":{"limits":{"cpu":{}}}}',
            "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'",
        ),
        (
            '{"spec":{"data":{"a":1}}}',
            "json: cannot unmarshal number into Go struct field Spec.spec.data of type []uint8",
        ),
        ('{"spec":{"data":{"a":"eA="}}}', "illegal base64 data at input byte 3"),
        ('{"spec":{"data":{"a":"eA=x"}}}', "illegal base64 data at input byte 3"),
        ('{"spec":{"data":{"a":"eA==x"}}}', "illegal base64 data at input byte 4"),
        ('{"spec":{"data":{"a":"eHh4e"}}}', "illegal base64 data at input byte 4"),
        ('{"spec":{"data":{"a":"!!"}}}', "illegal base64 data at input byte 0"),
        ("[]", "json: cannot unmarshal array into Go value of type test_serializer.Thing"),
        ("{", "unexpected end of JSON input"),
        ('{"spec":{"nested":' * 100_000, "exceeded max depth"),
        ('{"spec":{"extra":' + "[" * 500, "exceeded max depth"),
    ],
    ids=lambda value: value[:60],
)
def test_a_bad_value_is_rejected_with_gos_message(body, message):
    message = message.replace("test_serializer", Port.__module__.rpartition(".")[2].rpartition("_")[2])
    for read in (decode, decode_strict):
        with pytest.raises(DecodeError, match=f"^{re.escape(message)}$"):
            read(Thing, body.encode())


@pytest.mark.parametrize(
    ("body", "api_version", "kind"),
    [
        (b'{"kind":"Pod","apiVersion":"v1","spec":{"x":[1,2]}}', "v1", "Pod"),
        (b'{"kind":null,"other":{}}', "", ""),
        (b'{"kind":"Pod","apiVersion":null,"kind":"Node"}', "", "Node"),
    ],
)
def test_the_kind_and_version_are_read_from_a_body(body, api_version, kind):
    assert serializer.peek_type_meta(body) == serializer.TypeMeta(api_version, kind)


@pytest.mark.parametrize(
    ("body", "message"),
    [
        (
            b"[]",
            'json: cannot unmarshal array into Go value of type struct { APIVersion string "json:\\"apiVersion,omitempty\\""; Kind string "json:\\"kind,omitempty\\"" }',
        ),
        (b'{"kind":1}', "json: cannot unmarshal number into Go struct field .kind of type string"),
        (b"hello", "invalid character 'h' looking for beginning of value"),
    ],
)
def test_a_body_without_a_readable_kind_is_rejected(body, message):
    with pytest.raises(
        DecodeError, match=f"^couldn't get version/kind; json parse error: {re.escape(message)}$"
    ):
        serializer.peek_type_meta(body)


@pytest.mark.parametrize(("opening", "closing"), [(b'{"x":', b"}"), (b"[", b"]")], ids=["objects", "lists"])
def test_the_deepest_trees_have_their_repeated_keys_named(opening, closing):
    inside = MAX_DEPTH - 1
    body = b'{"a":1,"a":2,"b":%b1%b}' % (opening * inside, closing * inside)
    enforce_body_limits(body)
    assert serializer.decode_json_tree(body, serializer.WARN).problems == ('duplicate field "a"',)


def test_trees_have_their_repeated_keys_named():
    body = b'{"spec":{"a":[{"b":1,"b":2}]},"c":1}'
    decoded = serializer.decode_json_tree(body, serializer.WARN)
    assert decoded.object == {"spec": {"a": [{"b": 2}]}, "c": 1}
    assert decoded.problems == ('duplicate field "spec.a[0].b"',)
    assert serializer.decode_json_tree(body).problems == ()
    with pytest.raises(DecodeError, match="unexpected end"):
        serializer.decode_json_tree(b"{")


def test_failures_are_bad_requests():
    error = serializer.undecodable_body_error("Pod", "v1", "Pod", "why")
    assert (error.code, error.message) == (400, 'Pod in version "v1" cannot be handled as a Pod: why')
    assert serializer.unrecognized_body_error("Pod", "why", b"").message == (
        "the object provided is unrecognized (must be of type Pod): why (<empty>)"
    )
    assert serializer.unrecognized_body_error("Pod", "why", b'{"a":' + b" " * 30).message.endswith(
        f'({{"a":{" " * 25} ...)'
    )
    assert serializer.unrecognized_body_error("Pod", "why", b"hello").message.endswith("(68656c6c6f)")


def _api_modules():
    return [module.name for module in pkgutil.iter_modules(types.__path__)]


@pytest.mark.parametrize("module", _api_modules())
def test_every_api_type_has_a_shape(module):
    loaded = importlib.import_module(f"kube.api.types.{module}")
    kinds = [kind for kind in vars(loaded).values() if isinstance(kind, type) and issubclass(kind, ApiStruct)]
    assert kinds
    for kind in kinds:
        shape = go_decoder_for_type(kind)
        assert isinstance(shape, GoStructDecoder)
        assert set(shape.fields) == {field.encode_name for field in msgspec.structs.fields(kind)}
        empty = decode(kind, b"{}")
        nulls = b"{%s}" % b",".join(b'"%s":null' % name.encode() for name in shape.fields)
        assert encode(decode(kind, nulls)) == encode(empty)


def test_a_null_time_in_a_map_stays():
    text = b'{"status":{"disruptedPods":{"p":null}}}'
    for budget in (decode(PodDisruptionBudget, text), decode_strict(PodDisruptionBudget, text).object):
        assert msgspec.json.decode(encode(budget))["status"]["disruptedPods"] == {"p": None}


@pytest.mark.parametrize(
    "use", [lambda kind: decode(kind, b"{}"), serializer.ensure_decoder], ids=["decode", "prepared"]
)
def test_no_thread_uses_a_type_that_another_is_still_preparing(
    use: Callable[[type], object], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Msgspec would crash at a field that it has not prepared yet, so the bodies here have none."""
    inner = msgspec.defstruct("Inner", [("number", "interrupt()", 0)], module=__name__)  # type: ignore[list-item]  # evaluated when it is prepared
    shared_type = msgspec.defstruct("Shared", [("inner", inner, None)])
    container = msgspec.defstruct("Container", [("shared", shared_type, None)])
    second: list[Future[object]] = []
    too_early: set[Future[object]] = set()

    with ThreadPoolExecutor(1) as threads:

        def interrupt() -> type:
            second.append(threads.submit(use, container))
            too_early.update(wait(second, timeout=0.1).done)
            return int

        monkeypatch.setitem(globals(), "interrupt", interrupt)
        decode(shared_type, b"{}")

    assert second[0].result() is not None
    assert not too_early
