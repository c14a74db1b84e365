"""Submits a signed payment and waits for its receipt, with a client generated from /v1/openapi.json."""

import json
import sys

from bizra.api.default import submit, transaction
from bizra.client import AuthenticatedClient
from bizra.models import SubmitBody

url, token, payment = sys.argv[1:]
with open(payment) as file:
    body = SubmitBody.from_dict(json.load(file))
with AuthenticatedClient(base_url=url, token=token, raise_on_unexpected_status=True) as client:
    submitted = submit.sync(client=client, body=body)
    receipt = transaction.sync(submitted.id, client=client, wait_milliseconds=5000)
    print(json.dumps(receipt.to_dict()))
