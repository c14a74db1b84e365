// The retry rule.

import assert from 'node:assert/strict';

import { nonces } from '../support/accounts.mjs';
import { problem, proxy } from '../support/server.mjs';

const changed = async (response, fields) => Response.json({ ...(await response.json()), ...fields });
const notApplied = (reason) => ({ name: 'NotApplied', reason });

export function deliveryTests({ url, client, bank, newAccount }) {
  /** Returns a wallet whose first payment loses its nonce to a payment of 100 from another wallet. */
  async function withRival(t, { open, to }, options) {
    const rival = await open(url, { journal: undefined });
    const intercept = async ({ transaction }) => void (transaction && (await rival.pay({ to, amount: 100n, id: 'r' })));
    return open(await proxy(t, url, intercept), options);
  }

  return {
    async 'concurrent payments arrive once although requests and responses are lost'(t) {
      const { open, to, journal, received } = await newAccount();
      const counts = new Map();
      const lossy = await proxy(t, url, async ({ transaction, forward }) => {
        if (!transaction) return;
        const count = counts.set(transaction.id, (counts.get(transaction.id) ?? 0) + 1).get(transaction.id);
        if (count > 1) return;
        if (transaction.nonce % 3n === 0n) return problem(429, 'Busy');
        if (transaction.nonce % 3n === 1n) await forward();
        throw new Error('lost');
      });
      const wallet = await open(lossy);
      const receipts = await Promise.all(Array.from({ length: 80 }, () => wallet.pay({ to, amount: 2n })));
      assert.deepEqual([new Set(receipts.map(({ id }) => id)).size, journal.entries.length], [80, 80]);
      assert.equal(await received(), 160n);
    },

    async 'after ExpiryTooFar or FeeTooLow, a payment is signed again with the same nonce'(t) {
      for (const lie of [{ finalizedHeight: 10 ** 9 }, { policy: { minimumFee: '0' } }]) {
        const { open, to, journal, received } = await newAccount();
        const wallet = await open(await proxy(t, url, async ({ path, forward }) => {
          if (path === '/v1/chain' && journal.entries.length === 0) return changed(await forward(), lie);
        }));
        await wallet.pay({ to, amount: 5n });
        assert.deepEqual([nonces(journal), await received()], [[0n, 0n], 5n]);
      }
    },

    async 'a false Expired does not pay twice, even if the node is trusted'(t) {
      const { open, to, journal, received } = await newAccount();
      let first;
      const lying = await proxy(t, url, async ({ transaction, forward }) => {
        if (!transaction || first) return;
        first = transaction.id;
        await forward();
        await client.waitForReceipt(first);
        return problem(400, 'Expired');
      });
      const receipt = await (await open(lying, { trustNode: true })).pay({ to, amount: 5n });
      assert.deepEqual([receipt.id, nonces(journal), await received()], [first, [0n, 0n], 5n]);
    },

    async 'a rejected payment is canceled, and does not block later ones'(t) {
      const { open, to, journal, received } = await newAccount();
      const held = await proxy(t, url, ({ transaction }) => {
        if (transaction && journal.entries.length < 2) return problem(503, 'Unavailable');
      });
      const wallet = await open(held);
      const request = { to, amount: 7n, fee: 0n, id: 'cheap' };
      await Promise.all([assert.rejects(wallet.pay(request), notApplied('FeeTooLow')), wallet.pay({ to, amount: 5n })]);
      assert.deepEqual(journal.entries.map(({ cancels }) => cancels), [undefined, undefined, 'FeeTooLow']);
      await assert.rejects((await open()).pay(request), notApplied('FeeTooLow'));
      assert.equal(await received(), 5n);
    },

    async 'if the cancellation is rejected too, the payment stays queued'(t) {
      const { open, to, address, received } = await newAccount(10n);
      const wallet = await open(await proxy(t, url, async ({ path, forward }) => {
        if (path.startsWith('/v1/accounts')) return changed(await forward(), { balance: '99' });
      }));
      await wallet.pay({ to, amount: 9n });
      await assert.rejects(wallet.pay({ to, amount: 5n, id: 'a' }), { name: 'OutcomeUnknown', id: 'a' });
      await bank.pay({ to: address, amount: 100n });
      await wallet.pay({ to, amount: 5n, id: 'a' });
      assert.equal(await received(), 14n);
    },

    async 'a Failed receipt is NotApplied'(t) {
      const { open, to } = await newAccount();
      const wallet = await open(await proxy(t, url, async ({ path, forward }) => {
        if (!path.startsWith('/v1/transactions/')) return;
        const response = await forward();
        return response.ok ? changed(response, { status: 'Failed', failure: 'X' }) : response;
      }));
      await assert.rejects(wallet.pay({ to, amount: 5n }), notApplied('X'));
    },

    async 'a payment that loses its nonce is NotApplied'(t) {
      const account = await newAccount();
      const wallet = await withRival(t, account);
      await assert.rejects(wallet.pay({ to: account.to, amount: 5n }), notApplied('NonceTooLow'));
      assert.equal(await account.received(), 100n);
    },

    async 'with trustNode, a payment that loses its nonce gets a new one'(t) {
      const account = await newAccount();
      const request = { to: account.to, amount: 5n, id: 'a' };
      const receipt = await (await withRival(t, account, { trustNode: true })).pay(request);
      assert.deepEqual(await (await account.open(url, { trustNode: true })).pay(request), receipt);
      assert.deepEqual([nonces(account.journal), await account.received()], [[0n, 1n], 105n]);
    },

    async 'Pruned, 401 and 403 leave the outcome unknown until pay is called again'(t) {
      const { open, to, journal, received } = await newAccount();
      let rejection;
      const wallet = await open(await proxy(t, url, ({ transaction }) => transaction && rejection?.clone()));
      for (rejection of [problem(410, 'Pruned'), problem(401, 'Unauthorized'), new Response('', { status: 403 })]) {
        await assert.rejects(wallet.pay({ to, amount: 5n, id: 'a' }), { name: 'OutcomeUnknown', id: 'a' });
      }
      rejection = undefined;
      await wallet.pay({ to, amount: 5n, id: 'a' });
      assert.deepEqual([journal.entries.length, await received()], [1, 5n]);
    },

    async 'a payment that cannot succeed is refused without signing'() {
      const { open, to, journal } = await newAccount();
      const wallet = await open();
      await assert.rejects(wallet.pay({ to, amount: 1000n }), notApplied('InsufficientBalance'));
      await assert.rejects(wallet.pay({ to, amount: 5 }), notApplied('InvalidArgument'));
      for (const bad of ['00'.repeat(32), `02${'00'.repeat(31)}`, 'bizra1typo']) {
        await assert.rejects(wallet.pay({ to: bad, amount: 1n }), notApplied('InvalidRecipient'));
      }
      assert.deepEqual(journal.entries, []);
    },
  };
}
