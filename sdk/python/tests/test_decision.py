"""The retry decision equals the Rust one in every row of the table in sdk/vectors.json."""

from bizra import RequestError
from bizra._wallet.decision import REJECTIONS, Finalized, Response, Situation, decide
from bizra._wallet.node import response_of
from test_vectors import VECTORS


def test_rejections():
    expected = VECTORS["retry"]["rejections"]
    for reason in {*expected, *REJECTIONS, "FromALaterNode"}:
        assert response_of(RequestError(reason, "")).name == expected.get(reason, "Pending"), reason


def test_decisions():
    table = VECTORS["retry"]["decisions"]
    situations = [Situation(*(bool(index >> bit & 1) for bit in range(4))) for index in range(16)]
    assert {name for row in table for name in row.split()} == set(Response.__members__)
    for row, expected in table.items():
        steps = [decide([Response[name] for name in row.split()], situation) for situation in situations]
        names = [f"Finalized({step.version})" if isinstance(step, Finalized) else step.name for step in steps]
        assert names == (expected.split() if " " in expected else [expected] * 16), row
