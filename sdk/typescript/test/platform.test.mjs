// The parts that exist twice: native and portable cryptography, and the copy of the SQL statements.

import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { FormatError } from '@bizra/sdk';
import { openStore } from '@bizra/sdk/node';
import { Point } from '@noble/ed25519';

import { isSmallOrder, isUsableKey } from '../dist/ed25519.js';
import { run } from './support/programs.mjs';

test('the SQL statements are those of sdk/sql', () => {
  const read = (path) => readFileSync(new URL(path, import.meta.url), 'utf8');
  for (const name of ['postgres.sql', 'sqlite.sql']) assert.equal(read(`../sql/${name}`), read(`../../sql/${name}`));
});

test('a mistyped URL is not taken for a SQLite file', () => {
  for (const location of [undefined, '', 'postgre://db', 'postgres:/db', ' postgres://db']) {
    assert.throws(() => openStore(location), FormatError);
  }
});

test('the vectors hold without native modules, as in a browser', async (t) => {
  const { exited } = run(t, '--import', 'data:text/javascript,delete process.getBuiltinModule', 'vectors.test.mjs');
  assert.equal(await exited, 0);
});

test('the checks of a key agree with decoding its point', () => {
  const encode = (y) => Buffer.from(y.toString(16).padStart(64, '0'), 'hex').reverse();
  const torsion = Point.fromHex('26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05');
  const keys = Array.from({ length: 500 }, (_, seed) => hash('sha256', String(seed), 'buffer'));
  // Values of y from 2^255 - 19 on are not canonical.
  for (let y = 0n; y < 24n; y++) keys.push(...[y, 2n ** 255n - y, 2n ** 255n + y, 2n ** 256n - 1n - y].map(encode));
  for (let point = torsion, count = 0; count < 8; point = point.add(torsion), count++) {
    keys.push(point.toBytes(), point.add(Point.BASE).toBytes());
  }
  for (const key of keys) {
    let isSmall;
    try {
      isSmall = Point.fromBytes(key, true).isSmallOrder();
    } catch {
      // The key is not on the curve.
    }
    assert.deepEqual([isSmallOrder(key), isUsableKey(key)], [isSmall === true, isSmall === false]);
  }
});
