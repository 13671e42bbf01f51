"""The cluster signs each approved and valid request for its own signers once."""

from functools import partial

import pytest
from stepping import Stepper

from kube.controllers.certificates.rules import CLIENT
from kube.controllers.certificates.signer import CSRSigningController
from tests.controllers.certificates.test_approver import csr

SIGNING = partial(CSRSigningController, sign=lambda *_: b"signed")


@pytest.mark.parametrize(
    "asked",
    [
        csr(),
        csr("Approved", "Denied"),
        csr("Approved", "Failed"),
        csr("Approved", certificate=b"x"),
        csr("Approved", signer="example.com/other"),
    ],
)
async def test_other_requests_are_left_alone(asked):
    assert await Stepper(SIGNING, asked).reconcile("n") == ""


async def test_nothing_is_signed_without_a_ca():
    assert await Stepper(CSRSigningController, csr("Approved")).reconcile("n") == ""


@pytest.mark.parametrize(
    ("usage", "certificate", "message"),
    [("client auth", b"signed", ""), ("cert sign", b"", "invalid usage for client certificate: cert sign")],
)
async def test_a_client_certificate_has_no_other_usage(usage, certificate, message):
    stepper = Stepper(SIGNING, csr("Approved", signer=CLIENT, usage=usage))
    await stepper.reconcile("n")
    status = stepper.written.status
    assert (status.certificate, status.conditions[-1].message) == (certificate, message)


async def test_a_deleted_request_is_dropped():
    assert await Stepper(SIGNING).reconcile("n") == ""
