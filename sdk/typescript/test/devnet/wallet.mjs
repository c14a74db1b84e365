// Intake, and the operation of a wallet.

import assert from 'node:assert/strict';

import { Client, COIN, decodeTransaction, fromHex, signTransaction, signTransfer, toHex } from '@bizra/sdk';
import { openStore } from '@bizra/sdk/node';

import { abandon, nonces, notApplied, until } from '../support/accounts.mjs';
import { outage, problem, proxy } from '../support/server.mjs';

const signed = ({ entries }) => entries.map(({ transaction }) => decodeTransaction(fromHex(transaction)));

export function walletTests({ url, client, newAccount }) {
  /** Returns the URL of a proxy that replaces these fields of `/v1/chain`. */
  const reporting = (t, fields) => proxy(t, url, async ({ path, forward }) => {
    if (path === '/v1/chain') return Response.json({ ...(await (await forward()).json()), ...fields });
  });

  return {
    async 'a payment names the genesis from version 5, and is a transfer'(t) {
      const { genesisHash } = await client.chain();
      const olderNode = { protocolVersion: undefined };
      for (const [fields, expected] of [[{}, genesisHash], [{ protocolVersion: 4 }], [olderNode, genesisHash]]) {
        const { open, to, journal } = await newAccount();
        await (await open(await reporting(t, fields))).pay({ to, amount: 5n });
        const [payment] = signed(journal);
        assert.deepEqual([payment.genesisHash, payment.kind, payment.amount], [expected, 'Transfer', 5n]);
      }
    },

    async 'the default fee is a cap that the balance need not cover'(t) {
      const { open, address, to, journal } = await newAccount();
      const expensive = await reporting(t, { capacity: { entryPrice: '5000' } });
      await (await open(expensive)).pay({ to, amount: 5n });
      assert.deepEqual([signed(journal)[0].fee, (await client.account(address)).balance], [5000n, 994n]);

      const actions = [{ kind: 'Pay', party: address, asset: COIN, recipient: to, amount: 5n }];
      assert.equal((await new Client(expensive).prepare({ sender: address, signers: [address], actions })).fee, 5000n);
    },

    async 'a payment after a checkpoint is signed for the current price'(t) {
      const { open, to, journal } = await newAccount();
      let fields = { finalizedHeight: 0, height: 15, capacity: { entryPrice: '1' } };
      const wallet = await open(await proxy(t, url, async ({ path, forward }) => {
        if (!path.startsWith('/v1/transactions')) return Response.json({ ...(await (await forward()).json()), ...fields });
      }));

      await wallet.pay({ to, amount: 5n });
      fields = { ...fields, height: 16, capacity: { entryPrice: '7' } };
      await wallet.pay({ to, amount: 5n });
      assert.deepEqual(signed(journal).map(({ fee }) => fee), [1n, 7n]);
    },

    async 'a payment is delivered after its call has ended, and its cost is reserved until then'(t) {
      const { open, to, received } = await newAccount();
      const node = await outage(t, url);
      const wallet = await open(node.url, { journal: undefined });
      assert.equal(await wallet.status('a'), undefined);
      await assert.rejects(wallet.wait('a'), /no payment with this ID/);
      const { message } = await abandon(t, wallet, { to, amount: 600n, id: 'a' });
      assert.match(message, /nonce 0 of payment "a" after Unavailable/);
      await assert.rejects(wallet.pay({ to, amount: 399n }), notApplied('InsufficientBalance'));
      node.isDown = false;
      await until(t, async () => (await wallet.status('a')).state === 'Applied');
      await wallet.pay({ to, amount: 398n });
      assert.equal(await received(), 998n);
    },

    async 'a nonce gap is named in the status, the error and the log'(t) {
      const { open, signer, to, journal } = await newAccount();
      const fields = { chainId: 'devnet', fee: 1n, expiryHeight: 90_000n, recipient: to, amount: 5n };
      const [missing, stored] = await Promise.all([0n, 1n].map((nonce) => signTransfer(signer, { ...fields, nonce })));
      await journal.append({ id: 'a', transaction: toHex(stored.bytes) });
      const warnings = [];
      const wallet = await open(url, { logger: { info() {}, warn: (message) => warnings.push(message) } });
      const { message, blockedBy } = await abandon(t, wallet, { to, amount: 1n, id: 'b' }, 'NonceTooHigh');
      assert.deepEqual([blockedBy.nonce, blockedBy.id], [0n, undefined]);
      for (const text of [message, warnings.at(-1)]) assert.match(text, /NonceTooHigh.*--nonce 0/);
      await client.submit(missing);
      await wallet.wait('b');
    },

    async 'an expired transaction is canceled if its co-signer has left'() {
      const [{ open, signer, address, to, journal, received }, other] = [await newAccount(), await newAccount()];
      const actions = [{ kind: 'Pay', party: other.address, asset: COIN, recipient: to, amount: 5n }];
      const signers = [address, other.address];
      const unsigned = await client.prepare({ sender: address, signers, actions, expiryHeight: 1n });
      const { bytes } = await signTransaction(unsigned, [signer, other.signer]);
      await journal.append({ id: 'a', transaction: toHex(bytes) });
      await assert.rejects((await open()).wait('a'), notApplied('Expired'));
      assert.deepEqual([(await client.account(address)).nonce, await received()], [1n, 0n]);
    },

    async 'an applied payment that the chain lacks is renewed if it has expired, and keeps its outcome'() {
      const { open, signer, address: { hex }, to, file, received } = await newAccount();
      const store = openStore(file('db'));
      const wallet = await open(url, { store });
      const fields = { chainId: 'devnet', nonce: 0n, fee: 1n, expiryHeight: 1n, recipient: to, amount: 5n };
      const { id, bytes } = await signTransfer(signer, fields);
      const body = { versions: [{ transaction: toHex(bytes) }], outcome: { version: 0, height: '1', index: 0 } };
      await store.insert([{ id: 'a', account: hex, sender: hex, nonce: 0n, revision: 1, cost: 6n, ...body }]);
      await wallet.pay({ to, amount: 1n });
      assert.deepEqual([(await wallet.wait('a')).id, await received()], [id, 6n]);
      await wallet.close();
    },

    async 'a failure of the signer or the token is no outcome, and leaves no gap'(t) {
      const { open, to, signer, journal, received } = await newAccount();
      let isExpired = false;
      const gateway = await proxy(t, url, () => (isExpired ? problem(401, 'Unauthorized') : undefined));
      const sign = t.mock.fn(signer.sign);
      sign.mock.mockImplementationOnce(() => Promise.reject(new Error('failed')), 1);
      const wallet = await open(gateway, { signer: { ...signer, sign } });
      const pay = (id) => wallet.pay({ to, amount: 1n, id });
      await Promise.all([pay('a'), assert.rejects(pay('b'), { name: 'OutcomeUnknown' }), pay('c')]);
      isExpired = true;
      await assert.rejects(pay('b'), { name: 'OutcomeUnknown', message: /Unauthorized/ });
      isExpired = false;
      await pay('b');
      assert.deepEqual([nonces(journal), await received()], [[0n, 1n, 2n], 3n]);
    },

    async 'a wallet leaves a connection that has gone silent, and halves its batch'(t) {
      const { open, to, received } = await newAccount();
      const sizes = [];
      const silent = await proxy(t, url, ({ transactions }) => {
        if (transactions.length > 0 && sizes.push(transactions.length) === 1) return new Promise(() => undefined);
      });
      const wallet = await open(url, { client: new Client(silent, { timeoutMs: 2_000 }) });
      await Promise.all(Array.from({ length: 8 }, () => wallet.pay({ to, amount: 1n })));
      assert.deepEqual([sizes.slice(0, 2), await received()], [[8, 4], 8n]);
    },

    async 'many large payments need few requests'(t) {
      const { open, to, received } = await newAccount(5000n);
      let requests = 0;
      const wallet = await open(await proxy(t, url, () => void requests++), { journal: undefined });
      const pay = () => wallet.pay({ to, amount: 1n, memo: 'm'.repeat(512) });
      await Promise.all(Array.from({ length: 1_100 }, pay));
      // This one follows the removal of the generated IDs from memory.
      await pay();
      assert.equal(await received(), 1_101n);
      assert.ok(requests < 100, `${requests} requests`);
    },

    async 'requests are spread out once half of a rate limit is used'(t) {
      for (const [remaining, intervalMs] of [[500, 0], [396, 300], [0, 30_000]]) {
        const limit = { 'x-ratelimit-limit': '1000, 1000;w=60', 'x-ratelimit-reset': 30 };
        const headers = { ...limit, 'x-ratelimit-remaining': remaining };
        const gateway = await proxy(t, url, async ({ forward }) => new Response((await forward()).body, { headers }));
        const limited = new Client(gateway);
        await limited.chain();
        assert.equal(limited.pace.intervalMs, intervalMs);
      }
    },
  };
}
