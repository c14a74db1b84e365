// Runs the suites in devnet/ concurrently against one devnet.

import { test } from 'node:test';

import { assetTests } from './devnet/assets.mjs';
import { cursorTests } from './devnet/cursors.mjs';
import { deliveryTests } from './devnet/delivery.mjs';
import { journalTests } from './devnet/journal.mjs';
import { readingTests } from './devnet/reading.mjs';
import { recordTests } from './devnet/records.mjs';
import { recoveryTests, storeTests } from './devnet/stores.mjs';
import { verifierTests } from './devnet/verifier.mjs';
import { walletTests } from './devnet/wallet.mjs';
import { openBank } from './support/accounts.mjs';
import { startDevnet } from './support/devnet.mjs';

// The timeout only ends a test that hangs.
test('on a devnet', { concurrency: true, timeout: 300_000 }, async (t) => {
  const devnet = await startDevnet();
  t.after(devnet.stop);
  const network = await openBank(devnet);
  // The asset tests submit without retries, so they must not compete with the delivery tests' bursts.
  const groups = [
    [readingTests, deliveryTests, journalTests],
    [storeTests, walletTests],
    [assetTests, cursorTests, verifierTests],
    [recordTests],
    [recoveryTests],
  ];
  for (const suites of groups) {
    const tests = suites.flatMap((suite) => Object.entries(suite(network)));
    await Promise.all(tests.map(([name, run]) => t.test(name, run)));
  }
});
