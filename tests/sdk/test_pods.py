"""The streams of pods. ``test_front_door.py`` uses them with a cluster."""

from kube.sdk.pods.streams import iter_lines


async def test_lines_and_characters_may_be_split_between_pieces():
    async def pieces():
        for byte in "één\n\ntwee".encode():
            yield bytes((byte,))

    assert [line async for line in iter_lines(pieces())] == ["één", "", "twee"]
