"""Helpers for tests that send atomic transactions."""

import secrets

from bizra import AssetDefinition, CreateAsset, Mint, Powers, Roles, SetKeys, Signer

ALL_POWERS = Powers(True, True, True, True)


def new_signers(count):
    return [Signer.from_secret_key(secrets.token_bytes(32)) for _ in range(count)]


def addresses(signers):
    """In ascending order, as the ledger returns keys."""
    return tuple(sorted((signer.address for signer in signers), key=lambda address: address.public_key))


def send(client, signers, *actions, failure=None, **options):
    """Sends from the account of the first signer, and checks the outcome."""
    transaction = client.prepare(signers[0].address, actions, signers=addresses(signers), **options).sign(*signers)
    client.submit(transaction)
    receipt = client.wait_for_receipt(transaction.id)
    assert receipt.failure == failure
    return receipt


def create(issuer, code="EUR", decimals=2, **options):
    return CreateAsset(issuer, AssetDefinition(code, decimals, Roles(issuer, issuer, issuer), **options))


def issue(client, signer, amount):
    [asset] = client.created_assets(send(client, [signer], create(signer.address, powers=Powers(freeze=True))))
    send(client, [signer], Mint(signer.address, asset, signer.address, amount))
    return asset


def rotate(client, sponsor, signer):
    """Gives the signer's account 2 of 3 new keys. The sponsor sends, so the account's nonce stays unused."""
    keys = new_signers(3)
    send(client, [sponsor, signer, *keys], SetKeys(signer.address, 2, addresses(keys)))
    return keys
