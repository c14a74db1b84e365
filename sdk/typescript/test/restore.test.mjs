// Wallets on a recorded chain without fees. A second start from the same archive is a restore from a backup.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';

import { Client, Wallet } from '@bizra/sdk';
import { FileJournal, openStore, readKeyFile } from '@bizra/sdk/node';

import { createAsset, newAddress, newSigner, notApplied, until } from './support/accounts.mjs';
import { startDevnet } from './support/devnet.mjs';
import { proxy } from './support/server.mjs';

const archive = join(import.meta.dirname, '../../../node/core/tests/released/b9989e2c.tar.gz');

// The timeout only ends a test that hangs.
test('on a recorded chain', { timeout: 300_000 }, async (t) => {
  const [lost, restored] = await Promise.all([1, 2].map(() => startDevnet({ archive })));
  t.after(() => Promise.all([lost.stop(), restored.stop()]));
  const signer = await readKeyFile(join(lost.dir, 'typescript.key'));
  const cases = {
    'a running wallet': { store: openStore(join(lost.root, 'running.db')) },
    'a restarted store': { store: openStore(join(lost.root, 'restarted.db')), restarts: true },
    'a restarted journal': { journal: new FileJournal(join(lost.root, 'journal')), restarts: true },
  };

  for (const [name, { restarts, ...storage }] of Object.entries(cases)) {
    await t.test(`${name} resends what was applied, and cancels what was not`, async (t) => {
      let target = lost.url;
      const [client, to] = [new Client(await proxy(t, target, ({ forward }) => forward(target))), newAddress()];
      let wallet = await Wallet.open({ client, signer, ...storage });
      const burn = { id: 'failed', actions: [{ kind: 'Burn', party: wallet.address, asset: 999, amount: 1n }] };
      await assert.rejects(wallet.execute(burn), notApplied('UnknownAsset'));
      const [failed, paid] = [await wallet.status('failed'), await wallet.pay({ to, amount: 2n, id: 'paid' })];
      if (restarts) await wallet.close();
      target = restored.url;
      assert.equal((await client.account(to)).balance, 0n);
      if (restarts) {
        wallet = await Wallet.open({ client, signer, ...storage });
        await until(t, () => client.receipt(paid.id));
      }
      const { transaction } = await wallet.pay({ to, amount: 1n });
      assert.deepEqual([(await client.account(to)).balance, await client.receipt(failed.receipt.id)], [3n, undefined]);
      assert.equal((await wallet.wait('paid')).id, paid.id);
      await assert.rejects(wallet.execute(burn), notApplied('UnknownAsset'));
      await wallet.close();
      // The next case needs the same nonce on both chains.
      await new Client(lost.url).submitBatch([transaction], { waitMs: 30_000 });
    });
  }

  await t.test('a customer without coin pays an asset through a sponsor', async () => {
    const [client, key] = [new Client(lost.url), newSigner()];
    const sponsor = await readKeyFile(join(lost.dir, 'owner.key'));
    const bank = await Wallet.open({ client, signer: sponsor });
    const [alone, to] = [await Wallet.open({ client, signer: key }), newAddress()];
    const [asset] = await client.createdAssets(await bank.execute({ actions: [createAsset(bank.address)] }));
    const mint = (recipient) => ({ kind: 'Mint', party: bank.address, asset, recipient, amount: 50n });
    await bank.execute({ actions: [alone.address, to].map(mint) });
    await assert.rejects(alone.pay({ to, asset, amount: 1n }), { name: 'OutcomeUnknown', message: /sponsor/ });
    await (await Wallet.open({ client, signer: key, sponsor })).pay({ to, asset, amount: 1n });
    assert.equal((await client.holding(asset, to)).balance, 51n);
  });
});
