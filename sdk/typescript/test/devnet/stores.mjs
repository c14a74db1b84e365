// What every durable store guarantees.

import assert from 'node:assert/strict';
import { stat } from 'node:fs/promises';
import { DatabaseSync } from 'node:sqlite';

import { FormatError, PaymentConflict } from '@bizra/sdk';
import { FileJournal, openStore } from '@bizra/sdk/node';

import { abandon, newSigner, notApplied, until } from '../support/accounts.mjs';
import { run } from '../support/programs.mjs';
import { outage } from '../support/server.mjs';
import { cancelAllTests } from './cancel-all.mjs';
import { exclusiveTests, storelessTests } from './exclusive.mjs';

const named = (kind, tests) => Object.entries(tests).map(([name, test]) => [`${kind}: ${name}`, test]);

const journal = (file) => ({ journal: new FileJournal(file('jsonl')) });
const sqlite = (file) => file('db');

export function storeTests(network) {
  return Object.fromEntries([
    ...named('journal', durableTests(network, journal)),
    ...named('SQLite', sqlTests(network, sqlite)),
    ...named('SQLite', fileTests(network)),
  ]);
}

/** How a wallet avoids unwanted payments after a mistake. Some of these tests make more than 1,000 payments. */
export function recoveryTests(network) {
  return Object.fromEntries([
    ...Object.entries(storelessTests(network)),
    ...named('journal', cancelAllTests(network, journal)),
    ...named('SQLite', sqlRecoveryTests(network, sqlite)),
  ]);
}

export function sqlRecoveryTests(network, locate) {
  const storage = (file) => ({ store: openStore(locate(file)) });
  return { ...cancelAllTests(network, storage), ...exclusiveTests(network, locate) };
}

function fileTests({ url, bank, newAccount }) {
  return {
    async 'a sender that cannot send gives no outcome, and keeps its IDs'() {
      const { open, file, to, received } = await newAccount();
      const wallet = await open(url, { signer: newSigner(), store: openStore(file('db')) });
      const cannotSend = { name: 'OutcomeUnknown', message: new RegExp(`CannotSend: the sender ${wallet.address}`) };
      await assert.rejects(wallet.cancel('order-1'), cannotSend);

      // The first payment empties the account, so the second lacks its fee.
      for (const id of ['order-1', 'order-2']) {
        await assert.rejects(wallet.pay({ id, to, amount: 100n }), cannotSend);
        assert.equal(await wallet.status(id), undefined);

        await bank.pay({ to: wallet.address, amount: 101n });
        await wallet.pay({ id, to, amount: 100n });
      }
      assert.equal(await received(), 200n);
      await wallet.close();
    },

    async 'a store leaves WAL mode with its records'() {
      const { open, file, to, received } = await newAccount();
      for (const [statement, mode] of [['PRAGMA journal_mode = WAL', 'wal'], ['PRAGMA journal_mode', 'delete']]) {
        const wallet = await open(url, { store: openStore(file('db')), journal: undefined });
        await wallet.pay({ id: 'order', to, amount: 100n });
        await wallet.close();

        using database = new DatabaseSync(file('db'));
        assert.equal(database.prepare(statement).get().journal_mode, mode);
      }
      assert.equal(await received(), 100n);
    },

    async 'only the owner can read a new store'() {
      const { open, file } = await newAccount();
      const wallet = await open(url, { store: openStore(file('db')) });
      for (const name of ['db', 'db-journal']) assert.equal((await stat(file(name))).mode & 0o777, 0o600);
      await wallet.close();
    },
  };
}

function durableTests({ url, client, bank, newAccount }, storage) {
  return {
    async 'a refusal uses no nonce, and stays final after funding and a restart'() {
      const { open, file, to, address, received } = await newAccount(50n);
      const refusals = [
        ['InsufficientBalance', { to, amount: 100n }],
        ['FeeTooLow', { to, amount: 1n, fee: 0n }],
        ['InvalidArgument', { to, amount: 5n, memo: 'm'.repeat(513) }],
        ...['00'.repeat(32), `02${'00'.repeat(31)}`, 'bizra1x'].map((to) => ['InvalidRecipient', { to, amount: 1n }]),
      ];
      for (let start = 0; start < 2; start++) {
        const wallet = await open(url, storage(file));
        for (const [index, [reason, request]] of refusals.entries()) {
          await assert.rejects(wallet.pay({ ...request, id: String(index) }), notApplied(reason));
        }
        await assert.rejects(wallet.pay({ to, amount: 1n, id: '0' }), PaymentConflict);
        await assert.rejects(wallet.pay({ to, amount: 1n, id: '5' }), notApplied('InvalidRecipient'));
        await bank.pay({ to: address, amount: 1000n });
        await wallet.pay({ to, amount: 100n, id: 'again' });
        await wallet.close();
      }
      assert.deepEqual([(await client.account(address)).nonce, await received()], [1n, 100n]);
    },

    async 'an argument of the wrong type throws, and leaves its ID unused'() {
      const { open, file, to, address, received } = await newAccount();
      const wallet = await open(url, storage(file));
      const request = { to, amount: 5n, id: 'a' };
      for (const fault of [{ amount: 5 }, { amount: '5' }, { fee: 1 }, { asset: 0n }, { memo: 17 }, { to: null }]) {
        await assert.rejects(wallet.pay({ ...request, ...fault }), FormatError);
      }
      const action = { kind: 'Pay', party: address, asset: 0, recipient: to, amount: 5n };
      for (const fault of [{ amount: 5 }, { kind: 'pay' }, { recipient: null }]) {
        await assert.rejects(wallet.execute({ id: 'a', actions: [{ ...action, ...fault }] }), FormatError);
      }
      await assert.rejects(wallet.execute({ id: 'a', actions: action }), TypeError);
      assert.equal(await wallet.status('a'), undefined);

      await wallet.pay(request);
      assert.equal(await received(), 5n);
      await wallet.close();
    },

    async 'two wallets give the same receipt for an ID, and different ones for equal payments'() {
      const { open, file, to, received } = await newAccount();
      const wallets = await Promise.all([1, 2].map(() => open(url, storage(file))));
      const payAll = (wallet, ids) => Promise.all(ids.map((id) => wallet.pay({ to, amount: 2n, id })));
      const ids = [...'abcdefghij'];
      const [first, second] = await Promise.all([payAll(wallets[0], ids), payAll(wallets[1], ids.toReversed())]);
      assert.deepEqual([first, await received()], [second.reverse(), 20n]);
      await Promise.all(wallets.map((wallet) => wallet.close()));
    },

    async 'cancel prevents an unused ID and an undelivered payment, but not an applied one'(t) {
      const { open, file, to, received } = await newAccount();
      const [node, messages] = [await outage(t, url), []];
      const wallet = await open(node.url, { ...storage(file), logger: { info: (m) => messages.push(m), warn() {} } });
      await abandon(t, wallet, { to, amount: 1n, id: 'open' });
      const canceled = wallet.cancel('open');
      // Calls are stored in order, so the first cancellation is stored once the second returns.
      assert.equal((await wallet.cancel('unused')).reason, 'Canceled');
      await Promise.all([assert.rejects(canceled, { name: 'OutcomeUnknown', message: /closed/ }), wallet.close()]);
      assert.match(messages.join(), /canceling payment "open"/);

      const restarted = await open(url, storage(file));
      const receipt = await restarted.pay({ to, amount: 4n, id: 'paid' });
      const statuses = await Promise.all(['open', 'paid'].map((id) => restarted.cancel(id)));
      const summary = statuses.map(({ state, nonce, receipt }) => [state, nonce, receipt]);
      assert.deepEqual(summary, [['NotApplied', 0n, undefined], ['Applied', 1n, receipt]]);
      for (const id of ['open', 'unused']) {
        await assert.rejects(restarted.pay({ to, amount: 1n, id }), notApplied('Canceled'));
      }
      assert.equal(await received(), 4n);
      await restarted.close();
    },
  };
}

export function sqlTests(network, locate) {
  const { url, newAccount } = network;
  const storage = (file) => ({ store: openStore(locate(file)) });
  return {
    ...durableTests(network, storage),

    async 'two processes that get the same IDs pay each once, and agree on the refusals'(t) {
      // The rest covers a fee, but no further payment.
      const { file, to, received } = await newAccount(3n * 151n + 1n);
      const workers = [1, 2].map(() => run(t, 'worker.mjs', url, file('key'), locate(file), '/dev/null'));
      for (const { child } of workers) child.stdin.write(`ready ${to} 2\n`);
      await until(t, () => workers.every(({ lines }) => lines.length > 0));
      const requests = Array.from({ length: 200 }, (_, id) => `${id} ${to} 2\n`);
      for (const { child } of workers) child.stdin.end(requests.reverse().join(''));
      assert.deepEqual(await Promise.all(workers.map(({ exited }) => exited)), [0, 0]);
      const [first, second] = workers.map(({ lines }) => lines.sort());
      assert.deepEqual(first, second);
      const applied = first.filter((line) => line.includes(' Applied '));
      assert.deepEqual([first.length, applied.length, await received()], [201, 151, 302n]);
    },

    async 'an idle wallet delivers the payment of a process that has exited without closing its wallet'(t) {
      const { open, file, to, received } = await newAccount();
      const [first, second] = [await outage(t, url), await outage(t, url)];
      const wallet = await open(first.url, storage(file));
      assert.equal(await run(t, 'quitter.mjs', second.url, file('key'), locate(file), to).exited, 0);
      first.isDown = false;
      await until(t, async () => (await wallet.status('abandoned')).state === 'Applied');
      assert.equal(await received(), 5n);
      await wallet.close();
    },

    async 'an ID that the store cannot hold fails alone'() {
      const { open, file, to, received } = await newAccount();
      const wallet = await open(url, storage(file));
      const pay = (id) => wallet.pay({ to, amount: 1n, id });
      const bad = ['', 'a\0', '\ud800', 'é'.repeat(513)].map((id) => assert.rejects(pay(id), FormatError));
      await Promise.all([...bad, ...['é'.repeat(512), '\'"\\\n😀', '1', '01', 'null'].map(pay)]);
      assert.equal(await received(), 5n);
      await wallet.close();
    },

    async 'a store refuses another chain'() {
      const { open, file } = await newAccount();
      await (await open(url, storage(file))).close();
      const { store } = storage(file);
      await assert.rejects(store.acquire('other/00'), { name: 'StoreError', message: /belongs to chain devnet\// });
      await store.release();
    },
  };
}
