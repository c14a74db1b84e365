"""Submits a signed payment and waits for its receipt, with a client generated from /v1/openapi.json.

It follows the retry rule of docs/clients.md: it only ever resends the same bytes, so it is safe to run again.
"""

import json
import sys
import time

import httpx

from bizra.api.default import submit, transaction
from bizra.client import AuthenticatedClient
from bizra.errors import UnexpectedStatus
from bizra.models import SubmitBody

ATTEMPTS = 10


def may_succeed_later(error):
    """True after a lost response, a missing receipt, overload, or a rejection that resending can resolve."""
    if isinstance(error, httpx.TransportError):
        return True
    if error.status_code == 409:
        return json.loads(error.content)["title"] in ("NonceTaken", "NonceTooHigh")
    return error.status_code in (404, 429) or error.status_code >= 500


url, token, payment = sys.argv[1:]
with open(payment) as file:
    body = SubmitBody.from_dict(json.load(file))
with AuthenticatedClient(base_url=url, token=token, raise_on_unexpected_status=True) as client:
    for _ in range(ATTEMPTS):
        try:
            submitted = submit.sync(client=client, body=body)
            receipt = transaction.sync(submitted.id, client=client, wait_milliseconds=5000)
        except (httpx.TransportError, UnexpectedStatus) as error:
            if not may_succeed_later(error):
                sys.exit(f"{error}\nConfirm the outcome with a second node before you sign with another nonce.")
            time.sleep(1)
        else:
            print(json.dumps(receipt.to_dict()))
            break
    else:
        sys.exit("The outcome is unknown, and the payment may still be applied. Run this command again.")
