// The store tests, against a PostgreSQL server from $BIZRA_POSTGRES.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { inspect } from 'node:util';

import { openStore } from '@bizra/sdk/node';

import { sqlRecoveryTests, sqlTests } from '../devnet/stores.mjs';
import { openBank, until } from '../support/accounts.mjs';
import { startDevnet } from '../support/devnet.mjs';
import { startPostgres } from '../support/postgres.mjs';
import { assertCompletedOnce, startReleased, WITH_STORES } from '../support/released.mjs';
import { runSql } from '../support/sql.mjs';

// The timeout only ends a test that hangs.
test('PostgreSQL', { concurrency: true, timeout: 300_000 }, async (t) => {
  const devnet = await startDevnet();
  t.after(devnet.stop);
  const [network, { location, control }] = [await openBank(devnet), await startPostgres(t)];
  const { url, newAccount } = network;
  for (const suite of [sqlTests, sqlRecoveryTests]) {
    await Promise.all(Object.entries(suite(network, () => location)).map(([name, run]) => t.test(name, run)));
  }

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
    const rows = await runSql(location, "SELECT pid FROM pg_stat_activity WHERE application_name = 'payer'");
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

for (const commit of WITH_STORES) {
  test(`the open payment of a PostgreSQL store of ${commit} is completed once`, { timeout: 300_000 }, async (t) => {
    const devnet = await startReleased(t, commit);
    const { location } = await startPostgres(t);
    await runSql(location, await readFile(join(devnet.dir, 'stores/postgres.sql'), 'utf8'));

    await assertCompletedOnce(devnet, 'stores/typescript-postgres.key', () => ({ store: openStore(location) }));
  });
}
