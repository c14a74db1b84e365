// A store that has forgotten payments is detected, and an exclusive sender then pays no new ID.

import assert from 'node:assert/strict';

import { Client, UnknownNonces } from '@bizra/sdk';
import { openStore } from '@bizra/sdk/node';

import { abandon, notApplied } from '../support/accounts.mjs';
import { outage, proxy } from '../support/server.mjs';
import { runSql } from '../support/sql.mjs';

const unknownNonces = (first, last) => ({ name, cause }) => {
  assert.ok(cause instanceof UnknownNonces, cause);
  assert.deepEqual([name, cause.first, cause.last], ['OutcomeUnknown', first, last]);
  assert.match(cause.message, /for the store (\/.*\.db|in PostgreSQL)$/);
  return true;
};

function recordingLogger() {
  const warnings = [];
  return { warnings, logger: { info() {}, warn: (message) => warnings.push(message) } };
}

export function exclusiveTests({ url, newAccount }, locate) {
  /** An account whose wallets use its store. Other accounts may have records in the same database. */
  async function newSender(amount) {
    const account = await newAccount(amount);
    const location = locate(account.file);
    const records = `bizra_payments WHERE sender = '${account.address.hex}'`;
    return {
      ...account,
      open: (options, node = url) => account.open(node, { journal: undefined, store: openStore(location), ...options }),
      lose: (condition) => runSql(location, `DELETE FROM ${records} AND ${condition}`),
      async senderRecord() {
        const [{ body }] = await runSql(location, `SELECT body FROM ${records} AND id = '' AND nonce IS NULL`);
        return JSON.parse(body);
      },
      async payElsewhere() {
        const outsider = await account.open(url, { journal: undefined });
        await outsider.pay({ to: account.to, amount: 1n });
        await outsider.close();
      },
    };
  }

  return {
    async 'a restored store pays no new ID until its loss is accepted'() {
      const { open, lose, senderRecord, to, received } = await newSender();
      const wallet = await open({ exclusive: true });
      const pay = (id, amount) => wallet.pay({ to, amount, id });
      const receipt = await pay('a', 1n);
      await Promise.all([pay('b', 2n), pay('c', 4n)]);
      await lose('nonce > 0');

      assert.deepEqual(await pay('a', 1n), receipt);
      await assert.rejects(pay('b', 2n), /nonces 1 to 2,.*accept-nonces --through 2/);
      await assert.rejects(pay('b', 5000n), unknownNonces(1n, 2n));
      await assert.rejects(wallet.pay({ to: 'bizra1x', amount: 2n, id: 'b' }), unknownNonces(1n, 2n));
      await assert.rejects(wallet.cancel('b'), unknownNonces(1n, 2n));
      assert.equal(await wallet.status('b'), undefined);

      await assert.rejects(wallet.acceptNonces(3n), /has not used nonce 3/);
      await wallet.acceptNonces(1n);
      await assert.rejects(pay('d', 8n), unknownNonces(2n, 2n));
      await wallet.acceptNonces(2n);
      await pay('d', 8n);
      await wallet.close();

      assert.equal(await received(), 15n);
      const exclusive = { checked: '3', accepted: '3' };
      assert.deepEqual(await senderRecord(), { versions: [], outcome: { reason: 'Canceled' }, exclusive });
    },

    async 'a lost store is detected'() {
      const { open, lose, to, received } = await newSender();
      const wallet = await open({ exclusive: true });
      await wallet.pay({ to, amount: 1n, id: 'a' });
      await lose('true');
      await assert.rejects(wallet.pay({ to, amount: 1n, id: 'a' }), unknownNonces(0n, 0n));
      assert.equal(await received(), 1n);
      await wallet.close();
    },

    async 'the store remembers the option for the sponsor'() {
      const { open, payElsewhere, signer, to } = await newSender();
      const customer = await newAccount();
      await (await open({ signer: customer.signer, sponsor: signer, exclusive: true })).close();
      await payElsewhere();

      const wallets = [await open(), await open({ signer: customer.signer })];
      await assert.rejects(wallets[0].pay({ to, amount: 1n, id: 'a' }), unknownNonces(0n, 0n));
      await wallets[1].pay({ to, amount: 1n, id: 'a' });
      await Promise.all(wallets.map((wallet) => wallet.close()));
    },

    async 'exclusive replicas raise no false alarm'() {
      const { open, senderRecord, to, received } = await newSender(5000n);
      const wallets = await Promise.all([1, 2].map(() => open({ exclusive: true })));
      for (const [wave, length] of [10, 10, 980, 10].entries()) {
        const ids = Array.from({ length }, (_, number) => `${wave}/${number}`);
        await Promise.all(ids.flatMap((id) => wallets.map((wallet) => wallet.pay({ to, amount: 1n, id }))));
      }
      await Promise.all(wallets.map((wallet) => wallet.close()));

      assert.equal(await received(), 1010n);
      assert.ok(Number((await senderRecord()).exclusive.checked) >= 1000);
    },

    async "an exclusive sender's payment that loses its nonce is neither moved nor declared unpaid"(t) {
      const { open, payElsewhere, senderRecord, to, received } = await newSender();
      const node = await outage(t, url);
      const wallet = await open({ exclusive: true, trustNode: true }, node.url);
      await abandon(t, wallet, { to, amount: 2n, id: 'a' });
      await payElsewhere();
      node.isDown = false;

      await assert.rejects(wallet.wait('a'), unknownNonces(0n, 0n));
      await assert.rejects(wallet.pay({ to, amount: 4n, id: 'b' }), unknownNonces(0n, 0n));
      assert.deepEqual([(await wallet.status('a')).state, (await senderRecord()).exclusive.conflict], ['Unknown', '0']);

      await wallet.acceptNonces(0n);
      await assert.rejects(wallet.wait('a'), notApplied('NonceTooLow'));
      await wallet.pay({ to, amount: 4n, id: 'b' });
      assert.equal(await received(), 5n);
      await wallet.close();
    },

    async 'a version that a replica adds is no conflict'(t) {
      const { open, to } = await newSender();
      const node = await proxy(t, url, async ({ transaction }) => {
        if (transaction?.nonce !== 0n) return;
        const replica = await open({ startWithFirstCall: true });
        await replica.cancel('a').finally(() => replica.close());
      });

      const wallet = await open({ exclusive: true, client: new Client(node, { timeoutMs: 300_000 }) });
      await assert.rejects(wallet.pay({ to, amount: 2n, id: 'a' }), notApplied('Canceled'));
      await wallet.pay({ to, amount: 4n, id: 'b' });
      await wallet.close();
    },

    async 'without the option, a wallet warns once of unknown nonces and pays'() {
      const { open, payElsewhere, to } = await newSender();
      const { warnings, logger } = recordingLogger();
      const wallet = await open({ logger });
      for (const id of 'ab') await wallet.pay({ to, amount: 1n, id });
      for (const id of 'cd') {
        await payElsewhere();
        await wallet.pay({ to, amount: 1n, id });
      }
      await wallet.close();

      const found = warnings.filter((message) => message.includes('UnknownNonces'));
      assert.equal(found.length, 1);
      assert.match(found[0], /has used nonce 2,.*`exclusive`/);
    },
  };
}

export function storelessTests({ url, newAccount }) {
  return {
    async 'an ID without a store causes one warning, even without a logger'(t) {
      const { open, to, address } = await newAccount();
      const warn = t.mock.method(console, 'warn', () => undefined);
      const journaled = await open();
      await journaled.pay({ to, amount: 1n, id: `${address} journaled` });

      const wallet = await open(url, { journal: undefined });
      for (const id of [undefined, `${address} a`, `${address} b`]) await wallet.pay({ to, amount: 1n, id });
      const messages = warn.mock.calls.map((call) => call.arguments[0]).filter((text) => text.includes(address));
      assert.equal(messages.length, 1);
      assert.match(messages[0], /has no store, so payment ".* a"/);
    },

    async 'exclusive needs a store'() {
      const { open } = await newAccount();
      for (const options of [{}, { journal: undefined }]) {
        await assert.rejects(open(url, { exclusive: true, ...options }), /exclusive needs a store/);
      }
    },
  };
}
