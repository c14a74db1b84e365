// What a wallet signs, sends and reports for records that another program has stored.

import assert from 'node:assert/strict';

import { Address, COIN, FormatError, fromHex, prepareAtomic, signTransaction, toHex } from '@bizra/sdk';
import { openStore } from '@bizra/sdk/node';

import { memoryJournal, newSigner, notApplied, until } from '../support/accounts.mjs';
import { proxy } from '../support/server.mjs';

const APPLIED = { open: false, outcome: { version: 0, height: '1', index: 0 } };
const addressOf = ({ publicKey }) => new Address(publicKey);
const each = (name, cases, run) => Object.fromEntries(cases.map((one) => [`${name}: ${one}`, (t) => run(t, one)]));

export function recordTests({ url, client, bank, newAccount }) {
  const finalize = ({ transaction }) => client.submitBatch([fromHex(transaction)], { waitMs: 30_000 });

  async function setUp(t) {
    const [account, chain] = [await newAccount(), await client.chain()];
    const { signer, address, to, file } = account;
    async function version({ key = signer, action, ...changes } = {}) {
      const actions = [{ kind: 'Pay', party: address, asset: COIN, recipient: to, amount: 5n, ...action }];
      const terms = { ...chain, sender: address, nonce: 0n, fee: 1n, expiryHeight: 50_000n, ...changes };
      const { bytes } = await signTransaction(prepareAtomic({ ...terms, signers: [addressOf(key)], actions }), [key]);
      return { transaction: toHex(bytes) };
    }
    async function openWith(record, node = url, options = {}) {
      const [store, { hex }] = [openStore(file('db')), address];
      await store.acquire(`${chain.chainId}/${chain.genesisHash}`);
      const defaults = { id: 'a', account: hex, sender: hex, nonce: 0n, revision: 0, open: true, cost: 0n };
      await store.insert([{ ...defaults, ...record }]);
      const wallet = await account.open(node, { store, ...options });
      t.after(() => wallet.close());
      await store.release();
      return wallet;
    }
    return { ...account, version, openWith };
  }

  const faults = ['no fault', 'key', 'signature', 'sender', 'nonce', 'chain', 'request', 'label'];
  return {
    ...each('only a call makes a wallet add its keys', ['stranger', 'officer'], async (t, author) => {
      const [{ signer, address, to, version, openWith }, keys] = [await setUp(t), [newSigner(), newSigner()]];
      const actions = [{ kind: 'SetKeys', party: address, threshold: 2, keys: keys.map(addressOf) }];
      await bank.execute({ actions, coSigners: [signer, ...keys] });
      const { balance } = await client.account(address);
      const versions = [await version({ key: author === 'officer' ? keys[0] : newSigner(), fee: 900n })];
      const wallet = await openWith({ versions, fixedFee: true }, url, { account: address, signer: keys });
      await assert.rejects(wallet.wait('a'), { name: 'OutcomeUnknown', message: /the current keys, or cancel it/ });
      await wallet.pay({ to, amount: 5n, id: 'a' });
      assert.equal((await client.account(address)).balance, balance - 6n);
    }),

    ...each('a key renews only what it has signed', faults, async (t, fault) => {
      const { to, version, openWith, received } = await setUp(t);
      const chain = { genesisHash: '00'.repeat(32) };
      const changes = { key: { key: newSigner() }, sender: { sender: to }, nonce: { nonce: 1n }, chain };
      const old = await version({ expiryHeight: 1n, ...changes[fault] });
      const versions = {
        signature: [{ transaction: old.transaction.slice(0, -128) + '01'.repeat(64) }],
        request: [await version({ action: { amount: 1n } }), old],
        label: [old, { ...old, cancels: 'Canceled' }],
      };
      // The wallet must not rely on the order of a node's checks.
      const expire = ({ transaction, reject }) => (transaction?.expiryHeight === 1n ? reject(400, 'Expired') : null);
      const wallet = await openWith({ versions: versions[fault] ?? [old] }, await proxy(t, url, expire));
      await until(t, async () => (await wallet.status('a')).state !== 'Open');
      assert.equal(await received(), fault === 'no fault' ? 5n : 0n);
    }),

    async 'a call does not authorize another request'(t) {
      const { to, version, openWith, received } = await setUp(t);
      const versions = [await version({ action: { amount: 1n } }), await version({ key: newSigner() })];
      await (await openWith({ versions })).pay({ to, amount: 1n, id: 'a' });
      assert.equal(await received(), 1n);
    },

    async 'a foreign payment is not renumbered'(t) {
      const { version, openWith } = await setUp(t);
      await finalize(await version());
      const supersede = ({ transaction, reject }) => (transaction?.nonce === 0n ? reject(409, 'NonceTooLow') : null);
      const versions = [await version({ key: newSigner() })];
      const wallet = await openWith({ versions }, await proxy(t, url, supersede), { trustNode: true });
      await assert.rejects(wallet.wait('a'), notApplied('NonceTooLow'));
    },

    async 'a foreign payment is not replayed'(t) {
      const [{ version, openWith }, sent] = [await setUp(t), []];
      const node = await proxy(t, url, ({ transactions }) => void sent.push(...transactions.map(({ id }) => id)));
      await openWith({ versions: [await version({ key: newSigner() })], ...APPLIED }, node);
      await until(t, () => sent.length > 1);
      assert.equal(new Set(sent).size, 1);
    },

    ...each('replay reports a lost payment', ['no loss', 'used nonce 0', 'UnknownAsset'], async (t, cause) => {
      const [{ to, version, openWith }, errors] = [await setUp(t), []];
      const action = cause === 'UnknownAsset' ? { asset: 999 } : {};
      const [old, applied] = [await version({ action }), await version({ action, fee: 2n })];
      const winner = cause === 'used nonce 0' ? await version({ action: { amount: 1n } }) : old;
      const node = await proxy(t, url, async ({ transaction }) => void (transaction && (await finalize(winner))));
      const logger = { info() {}, warn() {}, error: (message) => errors.push(message) };
      const wallet = await openWith({ versions: [applied, old, applied], ...APPLIED }, node, { logger });
      await wallet.pay({ to, amount: 1n });
      assert.deepEqual(errors.map((message) => message.includes(cause)), cause === 'no loss' ? [] : [true]);
    }),

    async 'a journal ends with the version that won'(t) {
      const { address, open, version } = await setUp(t);
      const paid = { id: 'a', ...(await version()) };
      const late = { id: 'a', ...(await version({ action: { recipient: address, amount: 0n } })), cancels: 'Canceled' };
      // The first journal finds its nonce unused, as after a restore.
      for (const entries of [[paid, late, paid], [paid, late], [paid, late, paid, late]]) {
        const journal = memoryJournal();
        journal.entries.push(...entries);
        const wallet = await open(url, { journal });
        assert.equal(toHex((await wallet.wait('a')).transaction), paid.transaction);
        await wallet.close();
        assert.deepEqual(journal.entries, entries.at(-1) === paid ? entries : [...entries, paid]);
      }
    },

    'a connection string is not a file'() {
      for (const location of ['dbname=a', ' user = a', 'postgres:a', ' PostgreSQL:/a', 'mysql:///a']) {
        assert.throws(() => openStore(location), FormatError);
      }
    },
  };
}
