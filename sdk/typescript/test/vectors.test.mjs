import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import * as sdk from '@bizra/sdk';

import { parseJson } from '../dist/json.js';
import { defaultFee, reservedFee } from '../dist/signing-rules.js';
import { decide, REJECTIONS, responseOf } from '../dist/wallet/decide.js';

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
  const tested = 'addresses atomic failures fees receipts retry signatures tags transactions transfers'.split(' ');
  assert.deepEqual(sections.sort(), tested);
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

function toAction(json) {
  const revive = (name, value) => {
    if (name === 'amount' || name === 'cap') return BigInt(value);
    return typeof value === 'string' && value.length === 64 ? Address.parse(value) : value;
  };
  const { kind, party, ...fields } = JSON.parse(JSON.stringify(json), revive);
  return { kind, party, ...(kind === 'CreateAsset' ? { definition: fields } : fields) };
}

each('tags', (vector) => {
  const tag = sdk.tagLink(vector.account, vector.paymentId, fromHex(vector.previous));
  assert.deepEqual([toHex(tag.tag), toHex(sdk.headAfter(tag))], [vector.tag, vector.head]);

  const untagged = sdk.decodeTransaction(fromHex(vector.untagged));
  const { sender: party, recipient, amount } = untagged;
  const actions = untagged.actions ?? [{ kind: 'Pay', party, asset: 0, recipient, amount }];
  assert.equal(toHex(sdk.prepareAtomic({ ...untagged, actions, tag }).message), vector.message);

  const decoded = sdk.decodeTransaction(fromHex(vector.transaction));
  assert.deepEqual([decoded.id, decoded.kind, decoded.tag, untagged.tag], [vector.id, untagged.kind, tag, undefined]);
});

each('atomic', async (vector) => {
  const fields = { ...vector, actions: vector.actions.map(toAction), memo: fromHex(vector.memo) };
  for (const name of ['nonce', 'fee', 'expiryHeight']) fields[name] = BigInt(vector[name]);
  const unsigned = sdk.prepareAtomic({ ...fields, signers: vector.signers.toReversed() });
  assert.deepEqual([toHex(unsigned.message), unsigned.id], [vector.message, vector.id]);
  const decoded = sdk.decodeMessage(fromHex(vector.message));
  for (const name of ['actions', 'memo', 'genesisHash']) assert.deepEqual(decoded[name], fields[name]);
  assert.deepEqual(decoded.signers.map(({ hex }) => hex), vector.signers);

  const [remote, ...local] = vector.secretKeys.map((key) => sdk.secretKeySigner(fromHex(key)));
  const signed = await sdk.signTransaction(unsigned, local, [await remote.sign(decoded.message)]);
  assert.deepEqual([toHex(signed.bytes), signed.id, signed.kind], [vector.transaction, vector.id, vector.kind]);
  if (vector.kind === 'Transfer') {
    const [{ recipient, amount }] = fields.actions;
    assert.deepEqual([signed.recipient, signed.amount, signed.memo], [recipient, amount, fields.memo]);
    assert.deepEqual(await sdk.signTransfer(remote, { ...fields, recipient, amount }), signed);
  }
  const missing = new RegExp(`${new Address(remote.publicKey)} has not signed`);
  await assert.rejects(sdk.signTransaction(unsigned, local, [await remote.sign(signed.bytes)]), missing);
});

each('fees', ({ protocolVersion, minimumFee, entryPrice, actions, fee, reserved }) => {
  const prices = { minimumFee: BigInt(minimumFee), entryPrice: BigInt(entryPrice) };
  const rules = { protocolVersion: Number(protocolVersion), ...prices };
  assert.equal(defaultFee(rules, actions.map(toAction)), BigInt(fee));
  assert.equal(reservedFee(rules, BigInt(fee)), BigInt(reserved));
});

each('transactions.valid', (vector) => {
  const transaction = sdk.decodeTransaction(fromHex(vector.transaction));
  for (const name of ['id', 'kind', 'chainId', 'nonce', 'fee', 'expiryHeight']) {
    assert.equal(String(transaction[name]), vector[name], name);
  }
  assert.equal(transaction.sender.hex, vector.sender);
});

test('retry', () => {
  for (const reason of [...REJECTIONS.keys(), ...Object.keys(vectors.retry.rejections)]) {
    assert.equal(responseOf({ status: 'Rejected', reason }), vectors.retry.rejections[reason], reason);
  }
  const decisions = Object.entries(vectors.retry.decisions);
  assert.ok(decisions.length > 0);
  for (const [responses, row] of decisions) {
    const steps = Array.from({ length: 16 }, (_, bits) => {
      const [isFirst, isCancellation, hasFixedFee, canSign] = [1, 2, 4, 8].map((bit) => (bits & bit) !== 0);
      const step = decide(responses.match(/\w+/g) ?? [], { isFirst, isCancellation, hasFixedFee, canSign });
      return typeof step === 'number' ? `Finalized(${step})` : step;
    });
    assert.deepEqual(steps, row.includes(' ') ? row.split(' ') : Array(16).fill(row), responses);
  }
});

each('transactions.invalid', ({ transaction, reason }) => {
  assert.throws(() => sdk.decodeTransaction(fromHex(transaction)), { name: 'DecodeError', reason });
});

each('receipts.lists', ({ validators, links, advanced }) => {
  const list = sdk.advanceValidators(sdk.parseValidatorList(validators), links);
  assert.deepEqual(parseJson(sdk.formatValidatorList(list)), advanced);
});

each('receipts.valid', (vector) => {
  const { id, height, index, failure = null } = verify(vector);
  assert.deepEqual([id, failure], [vector.id, vector.failure]);
  assert.deepEqual([height, index], [BigInt(vector.height), Number(vector.index)]);
});

each('receipts.invalid', (vector) => {
  assert.throws(() => verify(vector), { name: 'ReceiptError', reason: vector.reason });
});
