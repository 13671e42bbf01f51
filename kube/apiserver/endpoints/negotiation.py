"""Content negotiation: chooses response and request formats from the Accept and Content-Type headers.

Source of the semantics: k8s.io/apiserver/pkg/endpoints/handlers/negotiation, the page "Kubernetes API
Concepts" (alternate representations), and RFC 9110, section 12.5.1.
"""

from collections.abc import Sequence
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from kube.apimachinery.errors import ApiError, not_acceptable, unsupported_media_type
from kube.apimachinery.meta.v1 import StatusDetails
from kube.apiserver.http.messages import Query
from kube.base.cache import memoize

Media = Literal["json", "yaml", "protobuf"]

JSON: Final = "application/json"
YAML: Final = "application/yaml"
PROTOBUF: Final = "application/vnd.kubernetes.protobuf"
MEDIA_TYPES: Final = (JSON, YAML, PROTOBUF)
_TEXT_TYPES: Final = (JSON, YAML)
"""The formats of custom resources, which have no protobuf messages."""
PATCH_TYPES: Final = (
    "application/json-patch+json",
    "application/merge-patch+json",
    "application/strategic-merge-patch+json",
    "application/apply-patch+yaml",
)

_OFFERED_MEDIA_TYPES: Final = frozendict(
    {
        (True, False): MEDIA_TYPES,
        (False, False): _TEXT_TYPES,
        (True, True): (JSON, PROTOBUF),
        (False, True): (JSON,),
    }
)
"""Maps (supports protobuf, is a watch stream) to the media types offered."""

_FORMAT_BY_MEDIA_TYPE: Final[dict[str, Media]] = {JSON: "json", YAML: "yaml", PROTOBUF: "protobuf"}
_MEDIA_TYPE_BY_FORMAT: Final = frozendict({media: name for name, media in _FORMAT_BY_MEDIA_TYPE.items()})
_TRANSFORM_KINDS: Final = ("Table", "PartialObjectMetadata", "PartialObjectMetadataList")
_META_VERSIONS: Final = ("v1", "v1beta1")

_PRETTY_PRINT_USER_AGENTS: Final = ("curl", "Wget", "Mozilla/5.0")
"""User agents that get indented JSON by default, because people read it."""


class ResponseRepresentation(Struct, frozen=True):
    """A response format. `transform` is the meta.k8s.io kind to return instead of the object, such as Table, or ""."""

    media: Media = "json"
    transform: str = ""
    version: str = "v1"
    pretty: bool = False
    release: str = ""
    """The Kubernetes version whose columns a Table has. It is empty for the latest."""

    @property
    def content_type(self) -> str:
        return _MEDIA_TYPE_BY_FORMAT[self.media]

    @property
    def is_plain_json(self) -> bool:
        """Whether the object's cached JSON can be sent unchanged."""
        return self.media == "json" and not self.transform and not self.pretty


PLAIN_JSON: Final = ResponseRepresentation()


class _MediaRange(Struct, frozen=True):
    """One media range of an Accept header."""

    type: str
    subtype: str
    quality: float
    parameters: tuple[tuple[str, str], ...]

    def matches(self, media_type: str) -> bool:
        type_, _, subtype = media_type.partition("/")
        return self.type in (type_, "*") and self.subtype in (subtype, "*")


def negotiate(
    accept: str,
    *,
    streaming: bool = False,
    transforms: bool = True,
    protobuf: bool = True,
    binary: bool = True,
) -> ResponseRepresentation:
    """Returns the response format that best matches the Accept header. Raises ApiError 406.

    Set `streaming` for a watch, which cannot use YAML. Pass `transforms=False` if the response cannot be a
    Table, as with a Status. Pass `protobuf=False` for custom resources, whose metadata alone can still be sent
    as protobuf, and also `binary=False` if the connection can't carry that.
    """
    if not accept:
        return PLAIN_JSON
    offered = _OFFERED_MEDIA_TYPES[protobuf, streaming]
    found = _find_representation(accept, offered, transforms, binary)
    if found is not None:
        return found
    if streaming:  # upstream negotiates as for a list first, and only then for the stream
        negotiate(accept, transforms=transforms, protobuf=protobuf, binary=binary)
        raise not_acceptable([f"{name};stream=watch" for name in (JSON, PROTOBUF) if binary or name == JSON])
    served = any(clause.matches(name) for clause in parse_accept(accept) for name in MEDIA_TYPES)
    raise not_acceptable(offered) if served else _not_acceptable_error(offered)


def _not_acceptable_error(offered: Sequence[str]) -> ApiError:
    """Returns the 406 error for an Accept header with no media type that the server knows. The message is
    that of upstream's HTTP router.
    """
    why = f"406: Not Acceptable\n\nAvailable representations: {', '.join(offered)}"
    return ApiError(406, "NotAcceptable", why, StatusDetails())


def negotiate_error_format(accept: str) -> ResponseRepresentation:
    """Returns the format for an error response, falling back to JSON if the client accepts no supported format."""
    found = _find_representation(accept, MEDIA_TYPES, False) if accept else PLAIN_JSON
    return PLAIN_JSON if found is None else found


@memoize(256)
def _find_representation(
    accept: str, offered: tuple[str, ...], transforms: bool, binary: bool = True
) -> ResponseRepresentation | None:
    for clause in parse_accept(accept):
        is_transform = binary and any(name == "as" for name, _ in clause.parameters)
        media_types = (*offered, PROTOBUF) if is_transform else offered
        for media_type in media_types:
            if clause.matches(media_type):
                found = _format_for_accept_clause(clause, media_type, transforms)
                if found is not None:
                    return found
    return None


def _format_for_accept_clause(
    clause: _MediaRange, media_type: str, transforms: bool
) -> ResponseRepresentation | None:
    given = dict(clause.parameters)
    media = _FORMAT_BY_MEDIA_TYPE[media_type]
    pretty = given.get("pretty") == "1"
    if given.get("stream", "watch") != "watch":
        return None
    if not (given.get("as") or given.get("g") or given.get("v")):
        return ResponseRepresentation(media, pretty=pretty)
    version = given.get("v", "")
    if (
        not transforms
        or given.get("as") not in _TRANSFORM_KINDS
        or given.get("g") != "meta.k8s.io"
        or version not in _META_VERSIONS
    ):
        return None
    if media == "protobuf" and given["as"] == "Table":
        return None
    return ResponseRepresentation(media, given["as"], version, pretty)


def parse_accept(accept: str) -> list[_MediaRange]:
    """Returns the media ranges sorted by quality, then specificity, then header order."""
    clauses = []
    for text in accept.split(","):
        media_range, *parameters = (part.strip() for part in text.split(";"))
        type_, _, subtype = media_range.partition("/")
        if not type_:
            continue
        pairs = [_parse_parameter(parameter) for parameter in parameters if parameter]
        quality = next((_parse_quality(value) for key, value in pairs if key == "q"), 1.0)
        kept = tuple(pair for pair in pairs if pair[0] != "q")
        if type_ == "*" and not subtype:
            subtype = "*"
        if quality > 0:
            clauses.append(_MediaRange(type_.lower(), subtype.lower(), quality, kept))
    return sorted(clauses, key=lambda clause: (-clause.quality, clause.type == "*", clause.subtype == "*"))


def _parse_parameter(parameter: str) -> tuple[str, str]:
    key, _, value = parameter.partition("=")
    return key.strip().lower(), value.strip().strip('"')


def _parse_quality(text: str) -> float:
    """Parses a `q` value. As in upstream's parser, an invalid value counts as 1.0."""
    try:
        return min(max(float(text), 0.0), 1.0)
    except ValueError:
        return 1.0


def wants_pretty(query: Query, user_agent: str) -> bool:
    """Returns whether to indent JSON. The `pretty` parameter decides. Without it, JSON is indented for
    browsers, curl and Wget.
    """
    asked = query.get("pretty")
    if asked and asked[0]:
        return asked[0] in ("1", "t", "T", "true", "TRUE", "True")
    return user_agent.startswith(_PRETTY_PRINT_USER_AGENTS)


def apply_pretty_option(
    form: ResponseRepresentation, query: Query, user_agent: str
) -> ResponseRepresentation:
    """Returns the format with indentation enabled if the request calls for it."""
    if form.pretty or form.media != "json" or not wants_pretty(query, user_agent):
        return form
    return replace(form, pretty=True)


def request_body_format(content_type: str) -> Media:
    """Returns the format of a request body, defaulting to JSON if there is no Content-Type. Raises ApiError 415."""
    media_type = parse_media_type(content_type)
    if not media_type:
        return "json"
    media = _FORMAT_BY_MEDIA_TYPE.get(media_type)
    if media is None:
        raise unsupported_media_type(MEDIA_TYPES)
    return media


def parse_patch_type(content_type: str, *, is_custom: bool = False) -> str:
    """The media type of a patch. Raises ApiError 415."""
    media_type = parse_media_type(content_type)
    if media_type not in PATCH_TYPES:
        if is_custom:
            raise unsupported_media_type(each for each in PATCH_TYPES if "strategic" not in each)
        raise ApiError(415, "UnsupportedMediaType", "415: Unsupported Media Type", StatusDetails())
    return media_type


def parse_media_type(content_type: str) -> str:
    """The media type without parameters, in lower case."""
    return content_type.partition(";")[0].strip().lower()


def wrong_partial_metadata_kind_error(list_wanted: bool, kind: str) -> ApiError:
    """Returns the 406 error for requesting a single object as PartialObjectMetadataList, or a list as
    PartialObjectMetadata.
    """
    if list_wanted:
        why = f"you requested PartialObjectMetadataList, but the requested object is not a list (*{kind})"
    else:
        why = f"you requested PartialObjectMetadata, but the requested object is a list (*{kind})"
    return ApiError(406, "NotAcceptable", why)
