// The store tests, against a PostgreSQL server from $BIZRA_POSTGRES that listens only on a socket of its own.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { chown, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { inspect, promisify } from 'node:util';

import { openStore } from '@bizra/sdk/node';
import pg from 'pg';

import { sqlTests } from '../devnet/stores.mjs';
import { openBank, until } from '../support/accounts.mjs';
import { startDevnet } from '../support/devnet.mjs';
import { assertCompletedOnce, startReleased, WITH_STORES } from '../support/released.mjs';

/** PostgreSQL refuses to run as root. */
const USER = process.getuid() === 0 ? { uid: 65534, gid: 65534 } : {};

async function startPostgres(t) {
  assert.ok(process.env.BIZRA_POSTGRES, 'run this test through "tests/with.sh postgres"');
  const cwd = await mkdtemp(join(tmpdir(), 'bizra-postgres-'));
  if (USER.uid) await chown(cwd, USER.uid, USER.gid);
  const run = (name, ...args) => promisify(execFile)(join(process.env.BIZRA_POSTGRES, name), args, { cwd, ...USER });
  const control = (verb) => run('pg_ctl', verb, '-D', 'data', '-l', 'log', '-m', 'immediate', '-o', `-h '' -k ${cwd}`);
  await run('initdb', '-D', 'data', '-U', 'wallet', '-A', 'trust', '-E', 'UTF8', '--no-locale', '--no-sync');
  await control('start');
  t.after(() => control('stop').finally(() => rm(cwd, { recursive: true })));
  return { location: `postgres://wallet:secret@${encodeURIComponent(cwd)}/postgres`, control };
}

// The timeout only ends a test that hangs.
test('PostgreSQL', { concurrency: true, timeout: 300_000 }, async (t) => {
  const devnet = await startDevnet();
  t.after(devnet.stop);
  const [network, { location, control }] = [await openBank(devnet), await startPostgres(t)];
  const { url, newAccount } = network;
  await Promise.all(Object.entries(sqlTests(network, () => location)).map(([name, run]) => t.test(name, run)));

  const { open, to, received } = await newAccount();
  const warnings = [];
  const logger = { info() {}, warn: (message) => warnings.push(message) };
  const wallet = await open(url, { store: openStore(`${location}?application_name=payer`), logger });
  const pay = (t, id) => until(t, () => wallet.pay({ to, amount: 1n, id }).catch(() => undefined));

  await t.test('a wallet continues after a crash of the server', async (t) => {
    const receipt = await pay(t, 'a');
    await control('stop');
    const later = pay(t, 'b');
    await until(t, () => warnings.some((message) => message.includes('cannot accept payments')));
    await control('start');
    await later;
    assert.deepEqual([await wallet.wait('a'), await received()], [receipt, 2n]);
  });

  await t.test('a wallet leaves connections that have gone silent', async (t) => {
    const admin = new pg.Client(location);
    await admin.connect();
    const { rows } = await admin.query("SELECT pid FROM pg_stat_activity WHERE application_name = 'payer'");
    await admin.end();
    assert.ok(rows.length > 0);
    t.after(() => rows.forEach(({ pid }) => process.kill(pid, 'SIGCONT')));
    for (const { pid } of rows) process.kill(pid, 'SIGSTOP');
    await pay(t, 'c');
    assert.equal(await received(), 3n);
  });
  await wallet.close();

  await t.test('an unusable server is refused without showing the password', async () => {
    const faults = [['?options=-c%20synchronous_commit%3Doff', /synchronous_commit/], ['2', /does not exist/]];
    for (const [suffix, message] of faults) {
      const error = await open(url, { store: openStore(location + suffix) }).catch((error) => error);
      assert.match(error.message, message);
      assert.doesNotMatch(inspect(error), /secret/);
    }
  });
});

test('the open payment of a released PostgreSQL store is completed exactly once', { timeout: 300_000 }, async (t) => {
  const devnet = await startReleased(t, WITH_STORES);
  const { location } = await startPostgres(t);
  const admin = new pg.Client(location);
  await admin.connect();
  await admin.query(await readFile(join(devnet.dir, 'stores/postgres.sql'), 'utf8'));
  await admin.end();

  await assertCompletedOnce(devnet, 'stores/typescript-postgres.key', () => ({ store: openStore(location) }));
});
