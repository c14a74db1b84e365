"""Submits a signed payment and waits for its receipt, with a client generated from /v1/openapi.json.

It follows the retry rule of docs/clients.md: it only ever resends the same bytes, so it is safe to run again.
"""

import json
import sys
import time

import httpx
from bizra.api.default import submit, transaction
from bizra.client import AuthenticatedClient
from bizra.models import Problem, SubmitBody

ATTEMPTS = 10


def attempt(client, body):
    """Returns the receipt, a problem, or None if a response was lost."""
    try:
        submitted = submit.sync(client=client, body=body)
        if isinstance(submitted, Problem):
            return submitted
        return transaction.sync(submitted.id, client=client, wait_milliseconds=5000)
    except httpx.TransportError:
        return None


url, token, payment = sys.argv[1:]
with open(payment) as file:
    body = SubmitBody.from_dict(json.load(file))
with AuthenticatedClient(base_url=url, token=token, raise_on_unexpected_status=True) as client:
    for _ in range(ATTEMPTS):
        result = attempt(client, body)
        if isinstance(result, Problem):
            if not (result.retry or result.title in ("NotFound", "NonceTaken")):
                sys.exit(f"{result.title}: {result.detail}")
        elif result is not None:
            print(json.dumps(result.to_dict()))
            break
        time.sleep(1)
    else:
        sys.exit("The outcome is unknown, and the payment may still be applied. Run this command again.")
