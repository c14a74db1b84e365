import assert from 'node:assert/strict';
import { appendFile, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

import { Address, FormatError, JournalError, memoText, secretKeySigner, SignerError, signTransfer } from '@bizra/sdk';
import { FileJournal, readKeyFile } from '@bizra/sdk/node';

import { parseJson } from '../dist/json.js';

const signer = secretKeySigner(new Uint8Array(32).fill(1));
const address = new Address(signer.publicKey);
const fields = { chainId: 'demo', nonce: 0n, fee: 1n, expiryHeight: 9n, recipient: address, amount: 5n };

async function temporaryFile(t) {
  const dir = await mkdtemp(join(tmpdir(), 'bizra-sdk-'));
  t.after(() => rm(dir, { recursive: true }));
  return join(dir, 'file');
}

test('every single-character change of an address is rejected', () => {
  // The last two become ASCII letters when their case is changed.
  const characters = [...Array.from({ length: 128 }, (_, code) => String.fromCharCode(code)), '\u212a', '\u017f'];
  for (const text of [String(address), String(address).toUpperCase()]) {
    for (let place = 0; place < text.length; place++) {
      for (const character of ['', ...characters].filter((character) => character !== text[place])) {
        assert.throws(() => Address.parse(text.slice(0, place) + character + text.slice(place + 1)), FormatError);
      }
    }
  }
});

test('an amount must be a bigint of 64 bits', async () => {
  for (const amount of [5, -1n, 2n ** 64n, '5']) {
    await assert.rejects(signTransfer(signer, { ...fields, amount }), FormatError);
  }
});

test('JSON keeps large integers exact, and changes no other value', () => {
  const large = '[9007199254740991, 9007199254740992, 9007199254740993, {"max":18446744073709551615}]';
  assert.deepEqual(parseJson(large), [2 ** 53 - 1, 2n ** 53n, 2n ** 53n + 1n, { max: 2n ** 64n - 1n }]);

  const others = '[9007199254740993.0, 9007199254740993e0, -9007199254740993, 1e30, 0.5, " 9007199254740993", null]';
  assert.deepEqual(parseJson(others), JSON.parse(others));
  assert.throws(() => parseJson('[09007199254740993]'), FormatError);
});

test('a memo is text or bytes, and is limited in bytes', async () => {
  assert.equal(memoText((await signTransfer(signer, { ...fields, memo: 'é'.repeat(256) })).memo), 'é'.repeat(256));
  assert.equal(memoText(Uint8Array.of(0xff)), undefined);
  await assert.rejects(signTransfer(signer, { ...fields, memo: 'é'.repeat(257) }), { reason: 'MemoTooLong' });
});

test("an external signer's signature is verified", async () => {
  assert.deepEqual(await signTransfer({ ...signer }, fields), await signTransfer(signer, fields));
  for (const sign of [secretKeySigner(new Uint8Array(32)).sign, async () => new Uint8Array(70), async () => 'hex']) {
    await assert.rejects(signTransfer({ ...signer, sign }, fields), SignerError);
  }
});

test('a key file may have a byte order mark, CRLF or UTF-16', async (t) => {
  const [path, hex] = [await temporaryFile(t), '01'.repeat(32)];
  for (const text of [hex, `\ufeff${hex}\r\n`]) {
    for (const bytes of [Buffer.from(text), Buffer.from(text, 'utf16le'), Buffer.from(text, 'utf16le').swap16()]) {
      await writeFile(path, bytes);
      assert.deepEqual((await readKeyFile(path)).publicKey, signer.publicKey);
    }
  }
  await writeFile(path, hex.slice(1));
  await assert.rejects(readKeyFile(path), (error) => error instanceof FormatError && !error.message.includes('0101'));
});

test('a journal that is torn at any byte keeps its complete entries and can be appended to', async (t) => {
  const path = await temporaryFile(t);
  const [first, second] = [{ id: 'a', transaction: '01' }, { id: 'é', transaction: '02', cancels: 'X' }];
  const line = Buffer.from(JSON.stringify(second));
  for (let length = 0; length <= line.length; length++) {
    await writeFile(path, `${JSON.stringify(first)}\n`);
    await appendFile(path, line.subarray(0, length));
    const [journal, kept] = [new FileJournal(path), length === line.length ? [first, second] : [first]];
    assert.deepEqual(await journal.load(), kept);
    await journal.append(first);
    assert.equal(await readFile(path, 'utf8'), [...kept, first].map((entry) => `${JSON.stringify(entry)}\n`).join(''));
  }
});

test('other damage to a journal is an error, and leaves the file unchanged', async (t) => {
  const path = await temporaryFile(t);
  for (const text of ['{"id":"a","tra\n{"id":"b","transaction":"01"}\n', '{"id":"a"}\n', 'ab'.repeat(32)]) {
    await writeFile(path, text);
    await assert.rejects(new FileJournal(path).load(), JournalError);
    assert.equal(await readFile(path, 'utf8'), text);
  }
});
