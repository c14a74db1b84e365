// Amounts stay exact, and invalid actions and messages throw an error that names the cause.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { DecodeError, decodeMessage, FormatError, prepareAtomic } from '@bizra/sdk';
import { formatAmount, formatWithUnit, parseAmount } from '@bizra/sdk';

import { createAsset, newAddress } from './support/accounts.mjs';

const party = newAddress();
const terms = { chainId: 'a', genesisHash: '00'.repeat(32), nonce: 0n, fee: 0n, expiryHeight: 1n };
const prepare = (actions) => prepareAtomic({ ...terms, sender: party, signers: [party], actions });
const pay = { kind: 'Pay', party, asset: 1, recipient: party, amount: 1n };

test('an amount with a unit keeps its sign', () => {
  assert.equal(formatWithUnit(-7n, { code: 'EUR', decimals: 2 }), '-0.07 EUR');
  assert.equal(formatWithUnit(7n, { code: undefined, decimals: 0 }), '7');
});

test('amounts convert exactly', () => {
  const cases = [['0', 0, 0n], ['0.07', 2, 7n], ['18.446744073709551615', 18, 2n ** 64n - 1n]];
  for (const [text, decimals, amount] of cases) {
    assert.deepEqual([parseAmount(text, decimals), formatAmount(amount, decimals)], [amount, text]);
  }
  for (const text of ['12', '012.0', ' 12.000\r\n']) assert.equal(parseAmount(text, 2), 1200n);
});

test('an amount is never rounded or guessed', () => {
  for (const text of ['', '.', '1.', '-1', '1e3', '1,5', '0x10', '١', '0.001', '184467440737095516.16', 1.5]) {
    assert.throws(() => parseAmount(text, 2), FormatError);
  }
  assert.throws(() => parseAmount('1'), /decimals/);
});

test('an invalid action is explained', () => {
  for (const [actions, cause] of [
    [[], /1 to 16 actions/],
    [Array(257).fill(pay), /1 to 16 actions/],
    [Array.from({ length: 4 }, () => ({ ...pay, party: newAddress() })), /3 parties/],
    [[{ ...pay, asset: 2 ** 32 }], /asset must be/],
    [[pay, { ...pay, amount: 1 }], /amount must be.*action 1/],
    [[{ ...pay, kind: 'Transfer' }], /"kind" must be/],
    [[{ kind: 'SetHolder', party, asset: 1, holder: party, frozen: 'false' }], /"frozen" must be/],
    [[{ kind: 'SetHolder', party, asset: 1, holder: party, freeze: true }], /unknown field "freeze"/],
    [[createAsset(party, { powers: { allowList: true } })], /unknown field "allowList"/],
    [[createAsset(party, { code: 'ABCDEFGHIJKLM' })], /asset code/],
    [[pay, createAsset(party, { cap: 2n ** 63n })], /the cap.*action 1/],
    [Array(16).fill(createAsset(party)), /TooLarge/],
    [[{ kind: 'SetKeys', party, threshold: 2, keys: [party, party.hex] }], /distinct/],
  ]) {
    assert.throws(() => prepare(actions), cause);
  }
});

test('only a complete message decodes', () => {
  const { message } = prepare([createAsset(party), pay]);
  const prefixes = Array.from(message, (_, size) => message.subarray(0, size));
  for (const damaged of [Uint8Array.of(...message, 0), message.subarray(21), ...prefixes]) {
    assert.throws(() => decodeMessage(damaged), DecodeError);
  }
});
