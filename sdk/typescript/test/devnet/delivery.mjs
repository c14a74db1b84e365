// The retry rule.

import assert from 'node:assert/strict';

import { Client, signTransfer } from '@bizra/sdk';

import { nonces, notApplied } from '../support/accounts.mjs';
import { problem, proxy as anyProxy } from '../support/server.mjs';

const changed = async (response, fields) => Response.json({ ...(await response.json()), ...fields });

export function deliveryTests(network) {
  const old = Object.entries(retryTests(network, { batches: false })).map(([name, run]) => [`${name} (old node)`, run]);
  return { ...retryTests(network, { batches: true }), ...Object.fromEntries(old) };
}

function retryTests({ url, client, bank, newAccount }, server) {
  const proxy = (t, target, intercept) => anyProxy(t, target, intercept, server);

  /** Returns a wallet whose first payment loses its nonce to a payment of 100 from another wallet. */
  async function withRival(t, { open, to }, options) {
    const rival = await open(url, { journal: undefined });
    const intercept = async ({ transaction }) => void (transaction && (await rival.pay({ to, amount: 100n, id: 'r' })));
    return open(await proxy(t, url, intercept), options);
  }

  return {
    async 'concurrent payments arrive once although requests and responses are lost'(t) {
      const { open, to, journal, received } = await newAccount();
      let count = 0;
      const lossy = await proxy(t, url, async ({ transaction, forward, reject }) => {
        if (!transaction || ++count > 4) return;
        if (count === 1) return reject(429, 'Busy');
        if (count > 2) await forward();
        throw new Error('lost');
      });
      const wallet = await open(lossy);
      const receipts = await Promise.all(Array.from({ length: 80 }, () => wallet.pay({ to, amount: 2n })));
      assert.deepEqual([new Set(receipts.map(({ id }) => id)).size, journal.entries.length], [80, 80]);
      assert.equal(await received(), 160n);
    },

    async 'after ExpiryTooFar or FeeTooLow, a payment is signed again with the same nonce'(t) {
      for (const wrong of [{ finalizedHeight: 10 ** 9 }, { policy: { minimumFee: '0' } }]) {
        // Later versions have no limit on the expiry height, and a default fee of at least 1.
        const lie = { ...wrong, protocolVersion: 4 };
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
      const lying = await proxy(t, url, async ({ path, transaction, forward, reject }) => {
        if (first && path === '/v1/chain') return changed(await forward(), { finalizedHeight: 50_000 });
        if (!transaction || first) return;
        first = transaction.id;
        await forward();
        await client.waitForReceipt(first);
        return reject(400, 'Expired');
      });
      const receipt = await (await open(lying, { trustNode: true })).pay({ to, amount: 5n });
      assert.deepEqual([receipt.id, nonces(journal), await received()], [first, [0n, 0n], 5n]);
    },

    async 'a rejection that the chain does not confirm adds no version'(t) {
      const { open, to, journal } = await newAccount();
      const lies = ['Expired', 'ExpiryTooFar', 'FeeTooLow', 'AddedLater'];
      const lying = await proxy(t, url, ({ transaction, reject }) => transaction && lies[0] && reject(400, lies.pop()));
      await (await open(lying)).pay({ to, amount: 5n });
      assert.deepEqual([lies, journal.entries.length], [[], 1]);
    },

    async 'a rejected payment is canceled, and does not block later ones'(t) {
      const { open, to, journal, received } = await newAccount();
      const wallet = await open(await proxy(t, url, async ({ path, forward }) => {
        if (path.startsWith('/v1/accounts')) return changed(await forward(), { balance: '9999' });
      }));
      const [request, reason] = [{ to, amount: 2000n, id: 'large' }, 'InsufficientBalance'];
      await Promise.all([assert.rejects(wallet.pay(request), notApplied(reason)), wallet.pay({ to, amount: 5n })]);
      assert.deepEqual(journal.entries.map(({ cancels }) => cancels), [undefined, undefined, reason, reason]);
      await wallet.close();
      await assert.rejects((await open()).pay(request), notApplied(reason));
      assert.equal(await received(), 5n);
    },

    async 'if the cancellation is rejected too, the payment stays open'(t) {
      const { open, to, address, received } = await newAccount(10n);
      const wallet = await open(await proxy(t, url, async ({ path, forward }) => {
        if (path.startsWith('/v1/accounts')) return changed(await forward(), { balance: '99' });
      }));
      await wallet.pay({ to, amount: 9n });
      await assert.rejects(wallet.pay({ to, amount: 5n, id: 'a' }), { name: 'OutcomeUnknown', message: /nonce 1/ });
      await bank.pay({ to: address, amount: 100n });
      await assert.rejects(wallet.wait('a'), notApplied('InsufficientBalance'));
      assert.equal(await received(), 9n);
    },

    async 'a Failed receipt is NotApplied'(t) {
      const { open, address } = await newAccount();
      const wallet = await open(await proxy(t, url, () => undefined));
      const actions = [{ kind: 'Burn', party: address, asset: 999, amount: 1n }];
      await assert.rejects(wallet.execute({ actions, id: 'a' }), notApplied('UnknownAsset'));
      assert.equal((await wallet.status('a')).receipt.failedAction, 0);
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
      const wallet = await withRival(t, account, { trustNode: true });
      const receipt = await wallet.pay(request);
      await wallet.close();
      assert.deepEqual(await (await account.open(url, { trustNode: true })).pay(request), receipt);
      assert.deepEqual([nonces(account.journal), await account.received()], [[0n, 1n], 105n]);
    },

    async 'Pruned, 401 and 403 leave the outcome unknown until pay is called again'(t) {
      const { open, to, journal, received } = await newAccount();
      let rejection;
      const wallet = await open(await proxy(t, url, ({ transaction, reject }) => transaction && rejection?.(reject)));
      const denials = [() => problem(401, 'Unauthorized'), () => new Response('', { status: 403 })];
      for (rejection of [(reject) => reject(410, 'Pruned'), ...denials]) {
        await assert.rejects(wallet.pay({ to, amount: 5n, id: 'a' }), { name: 'OutcomeUnknown', id: 'a' });
      }
      rejection = undefined;
      await wallet.pay({ to, amount: 5n, id: 'a' });
      assert.deepEqual([journal.entries.length, await received()], [1, 5n]);
    },

    async 'a batch returns receipts and rejections in order'(t) {
      const { signer, to } = await newAccount();
      const fields = { chainId: 'devnet', fee: 1n, expiryHeight: 90_000n, recipient: to, amount: 1n };
      const [first, late] = await Promise.all([0n, 9n].map((nonce) => signTransfer(signer, { ...fields, nonce })));
      const foreign = await signTransfer(signer, { ...fields, nonce: 1n, chainId: 'other' });
      const through = new Client(await proxy(t, url, () => undefined));
      const results = await through.submitBatch([first, foreign.bytes, late], { waitMs: 30_000 });
      const summary = results.map(({ status, reason }) => reason ?? status);
      assert.deepEqual(summary, ['Applied', 'WrongChain', 'NonceTooHigh']);
      assert.equal(results[0].id, first.id);
      await assert.rejects(through.submitBatch(Array(1025).fill(first)), { name: 'FormatError' });
    },
  };
}
