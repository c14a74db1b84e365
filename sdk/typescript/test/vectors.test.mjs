import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import * as sdk from '@bizra/sdk';

import { parseJson } from '../dist/json.js';

const { Address, fromHex, toHex } = sdk;
const vectors = parseJson(readFileSync(new URL('../../vectors.json', import.meta.url), 'utf8'));

function each(key, check) {
  test(key, async (t) => {
    const cases = key.split('.').reduce((value, name) => value[name], vectors);
    assert.ok(cases.length > 0);
    for (const vector of cases) await t.test(vector.name, () => check(vector));
  });
}

function verify({ receipt, links, genesis, validators }) {
  const list = genesis ? sdk.validatorsFromGenesis(Buffer.from(genesis)) : sdk.parseValidatorList(validators);
  return sdk.verifyReceipt(receipt, list, links);
}

test('the file has no section that these tests ignore', () => {
  const sections = Object.keys(vectors).filter((key) => typeof vectors[key] === 'object');
  assert.deepEqual(sections.sort(), ['addresses', 'failures', 'receipts', 'signatures', 'transactions', 'transfers']);
});

test('failures', () => assert.deepEqual(sdk.FAILURES, vectors.failures));

each('addresses.valid', ({ text, hex, bech32m }) => {
  const address = Address.parse(text);
  assert.deepEqual([address.hex, String(address)], [hex, bech32m]);
});

each('addresses.invalid', ({ text }) => assert.throws(() => Address.parse(text), sdk.FormatError));

each('signatures', ({ publicKey, message, signature, valid }) => {
  assert.equal(sdk.verifySignature(fromHex(publicKey), fromHex(message), fromHex(signature)), valid);
});

each('transfers', async (vector) => {
  const signer = sdk.secretKeySigner(fromHex(vector.secretKey));
  const fields = { chainId: vector.chainId, recipient: vector.recipient, memo: fromHex(vector.memo) };
  for (const name of ['nonce', 'fee', 'expiryHeight', 'amount']) fields[name] = BigInt(vector[name]);
  assert.equal(toHex(sdk.transferMessage(new Address(signer.publicKey), fields)), vector.message);
  const { bytes, id, recipient, amount, memo } = await sdk.signTransfer(signer, fields);
  assert.deepEqual([toHex(bytes), id, amount, memo], [vector.transaction, vector.id, fields.amount, fields.memo]);
  assert.ok(recipient.equals(vector.recipient));
});

each('transactions.valid', (vector) => {
  const transaction = sdk.decodeTransaction(fromHex(vector.transaction));
  for (const name of ['id', 'kind', 'chainId', 'nonce', 'fee', 'expiryHeight']) {
    assert.equal(String(transaction[name]), vector[name], name);
  }
  assert.equal(transaction.sender.hex, vector.sender);
});

each('transactions.invalid', ({ transaction, reason }) => {
  assert.throws(() => sdk.decodeTransaction(fromHex(transaction)), { name: 'DecodeError', reason });
});

each('receipts.valid', (vector) => {
  const { id, height, index, failure = null } = verify(vector);
  assert.deepEqual([id, failure], [vector.id, vector.failure]);
  assert.deepEqual([height, index], [BigInt(vector.height), Number(vector.index)]);
});

each('receipts.invalid', (vector) => {
  assert.throws(() => verify(vector), { name: 'ReceiptError', reason: vector.reason });
});
