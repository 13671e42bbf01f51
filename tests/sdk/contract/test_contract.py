"""Every method of the client, with every option and every pair of options, does the same in all four ways."""

import asyncio
import inspect
from contextlib import AsyncExitStack

import pytest
import pytest_asyncio

import kube
from kube.testing import BlockingClient
from tests.option_pairs import cases
from tests.sdk.contract.expected import EXPECTED, name_case, summarize
from tests.sdk.contract.rows import ROWS
from tests.sdk.contract.ways import WAYS

METHODS = {
    name: method
    for name, method in inspect.getmembers(kube.Client, inspect.isroutine)
    if not name.startswith("_")
}


def _differences(found, expected, path):
    if isinstance(found, list) and isinstance(expected, list) and len(found) == len(expected):
        found, expected = dict(enumerate(found)), dict(enumerate(expected))
    if isinstance(found, dict) and isinstance(expected, dict) and found.keys() == expected.keys():
        for key in found:
            yield from _differences(found[key], expected[key], f"{path}.{key}")
    elif found != expected:
        yield f"{path} is {found!s:.300}, but in process {expected!s:.300}"


async def shout(reader, writer):
    writer.write((await reader.readline()).upper())
    writer.close()


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def outcomes(tmp_path_factory):
    """Returns the outcomes of all cases of a method in one way. Each way's server starts when it is first needed."""
    opened, known = {}, {}

    async def run(way, method):
        if (way, method) not in known:
            if way not in opened:
                opened[way] = await parts.enter_async_context(
                    WAYS[way](tmp_path_factory.mktemp(way), program)
                )
            client, world = opened[way]
            found = {}
            for key, case in cases(ROWS[method].options).items():
                await world.reset()
                values = {name: value(world) if callable(value) else value for name, value in case.items()}
                values = {
                    name: await each if inspect.isawaitable(each) else each for name, each in values.items()
                }
                found[key] = await world.outcome(ROWS[method].call(client, world, **values))
            known[way, method] = found
            if method == "aclose":
                del opened[way]
        return known[way, method]

    async with await asyncio.start_server(shout, "127.0.0.1", 0) as server, AsyncExitStack() as parts:
        program = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        yield run


def test_each_public_method_and_option_has_a_test_case():
    assert ROWS.keys() == METHODS.keys()
    assert [
        f"{name}({option})"
        for name, method in METHODS.items()
        for option, parameter in inspect.signature(method).parameters.items()
        if parameter.kind is parameter.KEYWORD_ONLY and not ROWS[name].options.get(option)
    ] == []


def test_each_value_of_each_option_has_an_expected_outcome():
    for method, row in ROWS.items():
        keys = {name_case(case): key for key, case in cases(row.options).items()}
        covered = {option for name in EXPECTED[method] for option in keys[name]}
        assert "" in EXPECTED[method], method
        assert covered == {option for key in keys.values() for option in key}, method


def test_the_blocking_client_declares_each_method_that_makes_a_request():
    assert METHODS.keys() - vars(BlockingClient).keys() == {"aclose", "now", "resource"}


@pytest.mark.long
@pytest.mark.asyncio(loop_scope="module")
@pytest.mark.parametrize("way", [way for way in WAYS if way != "in_process"])
@pytest.mark.parametrize("method", ROWS)
async def test_a_method_does_the_same_as_in_process(outcomes, method, way):
    found, expected = await outcomes(way, method), await outcomes("in_process", method)
    differences = [
        f"{case}: {difference}"
        for key, case in cases(ROWS[method].options).items()
        for difference in _differences(found[key], expected[key], "")
    ]
    assert not differences, "\n".join(differences)


@pytest.mark.long
@pytest.mark.asyncio(loop_scope="module")
@pytest.mark.parametrize("method", ROWS)
async def test_each_option_has_an_effect_and_a_dry_run_has_none(outcomes, method):
    """Otherwise the ways could agree only because all of them fail, or ignore an option."""
    found = await outcomes("in_process", method)
    assert "raises" not in str(found[()]["result"])
    effective = {
        option[0]
        for key, outcome in found.items()
        for option in key
        if outcome != found[tuple(each for each in key if each != option)]
    }
    assert effective == ROWS[method].options.keys()
    dry_runs = [outcome for key, outcome in found.items() if "dry_run" in dict(key)]
    assert [each for each in dry_runs if each["written"] or each["deleted"]] == []


@pytest.mark.long
@pytest.mark.asyncio(loop_scope="module")
@pytest.mark.parametrize("method", ROWS)
async def test_a_method_has_the_expected_outcomes(outcomes, method):
    found = await outcomes("in_process", method)
    keys = {name_case(case): key for key, case in cases(ROWS[method].options).items()}
    assert {name: summarize(found[keys[name]]) for name in EXPECTED[method]} == EXPECTED[method]
