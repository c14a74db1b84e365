// Payment IDs, and restarts from a journal.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { appendFile, readFile } from 'node:fs/promises';
import { join } from 'node:path';

import { decodeTransaction, JournalError, PaymentConflict, signTransfer, toHex } from '@bizra/sdk';
import { FileJournal, openStore } from '@bizra/sdk/node';

import { abandon, nonces, notApplied } from '../support/accounts.mjs';
import { run } from '../support/programs.mjs';
import { outage, problem, proxy } from '../support/server.mjs';

export function journalTests({ url, root, newAccount }) {
  return {
    async 'one ID pays once, and only for the same recipient, amount and memo'() {
      const { open, to, address, journal } = await newAccount();
      const [wallet, request] = [await open(), { to, amount: 5n, memo: 'm', id: 'a' }];
      const [first, second] = await Promise.all([wallet.pay(request), wallet.pay(request)]);
      await wallet.close();
      const restarted = await open();
      assert.deepEqual([second, await restarted.pay(request)], [first, first]);
      for (const change of [{ to: address }, { to: 'typo' }, { amount: 6n }, { memo: 'n' }]) {
        await assert.rejects(restarted.pay({ ...request, ...change }), PaymentConflict);
      }
      assert.equal(journal.entries.length, 1);
    },

    async 'a restart delivers a stored payment that no caller asks for, and drops a torn line'(t) {
      const { open, to, received } = await newAccount();
      const [path, controller] = [join(root, 'journal'), new AbortController()];
      const unreachable = await proxy(t, url, ({ transaction }) => {
        if (!transaction) return;
        controller.abort();
        return problem(503, 'Unavailable');
      });
      const crashed = await open(unreachable, { journal: new FileJournal(path) });
      const { name, id } = await crashed.pay({ to, amount: 5n, signal: controller.signal }).catch((error) => error);
      assert.equal(name, 'OutcomeUnknown');
      await appendFile(path, '{"id":"b","transaction":"0101');

      const wallet = await open(url, { journal: new FileJournal(path) });
      await wallet.pay({ to, amount: 20n, id: 'b' });
      assert.equal(await received(), 25n);
      await wallet.pay({ to, amount: 5n, id });
      assert.deepEqual((await new FileJournal(path).load()).map((entry) => entry.id), [id, 'b']);
    },

    async 'a stored payment that has expired is signed again with the same nonce'() {
      const { open, to, signer, journal, received } = await newAccount();
      const fields = { chainId: 'devnet', nonce: 0n, fee: 1n, expiryHeight: 1n, recipient: to, amount: 5n };
      await journal.append({ id: 'a', transaction: toHex((await signTransfer(signer, fields)).bytes) });
      const { transaction } = await (await open()).pay({ to, amount: 5n, id: 'a' });
      assert.deepEqual([decodeTransaction(transaction).nonce, journal.entries.length, await received()], [0n, 2, 5n]);
    },

    async 'a failed append pays once, whether or not it has stored its entry'(t) {
      for (const isStored of [false, true]) {
        const { open, to, journal, received } = await newAccount();
        const fail = async (entry) => {
          if (isStored) journal.entries.push(entry);
          throw new Error('the response was lost');
        };
        t.mock.method(journal, 'append', fail, { times: 1 });
        for (let start = 0; start < 2; start++) {
          const wallet = await open();
          await Promise.all([...'ab'].map((id) => wallet.pay({ to, amount: 2n, id })));
          await wallet.close();
        }
        assert.deepEqual([nonces(journal), await received()], [[0n, 1n], 4n]);
      }
    },

    async 'a wallet stops before it pays if its journal has gained other entries'() {
      const { open, to, file, journal, received } = await newAccount();
      // A subclass takes no lock, like a process in another container.
      class Unlocked extends FileJournal {
        append = (entry) => super.append(entry);
      }
      for (const pair of [[journal, { ...journal }], [new Unlocked(file('jsonl')), new FileJournal(file('jsonl'))]]) {
        const [first, second] = await Promise.all(pair.map((one) => open(url, { journal: one })));
        await first.pay({ to, amount: 100n, id: 'a' });
        const expected = { name: 'OutcomeUnknown', message: /another wallet uses/ };
        for (const id of 'ab') await assert.rejects(second.pay({ to, amount: 100n, id }), expected);
        assert.equal((await pair[0].load()).length, 1);
      }
      assert.equal(await received(), 200n);
    },

    async 'a wallet sends nothing if another one appends at the same time'(t) {
      const { open, to, journal, received } = await newAccount();
      const [first, second] = [await open(url, { journal: { ...journal } }), await open()];
      const request = { to, amount: 100n, id: 'a' };
      t.mock.method(journal, 'append', async (entry) => {
        await Promise.all([first.pay({ to, amount: 1n }), first.pay(request)]);
        journal.entries.push(entry);
      });
      await assert.rejects(second.pay(request), { name: 'OutcomeUnknown', message: /another wallet uses/ });
      await assert.rejects(open(), { name: 'JournalError', message: /replaces nonce 1/ });
      assert.equal(await received(), 101n);
    },

    async 'a journal file is locked until its process is killed'(t) {
      if (process.platform !== 'linux') return t.skip('the lock needs Linux');
      const { open, to, file, received } = await newAccount();
      const submissions = new EventTarget();
      const stalled = await proxy(t, url, ({ transaction }) => {
        return transaction && submissions.dispatchEvent(new Event('seen')) && problem(503, 'Unavailable');
      });
      const payer = (target) => run(t, 'payer.mjs', target, file('key'), to, 3, file('jsonl'));
      const { child, exited } = payer(stalled);
      await once(submissions, 'seen');
      await assert.rejects(open(url, { journal: new FileJournal(file('jsonl')) }), /another wallet uses/);
      child.kill('SIGKILL');
      await exited;
      assert.deepEqual([await payer(url).exited, await received()], [0, 6n]);
    },

    async 'a store imports a journal, and leaves it unchanged'(t) {
      const { open, to, file, received } = await newAccount();
      const [node, journal] = [await outage(t, url), new FileJournal(file('jsonl'))];
      const [paid, refused, stuck] = [1n, 5000n, 2n].map((amount) => ({ to, amount, id: String(amount) }));
      const old = await open(node.url, { journal });
      node.isDown = false;
      const receipt = await old.pay(paid);
      await assert.rejects(old.pay(refused), notApplied('InsufficientBalance'));
      node.isDown = true;
      await abandon(t, old, stuck);
      await old.close();
      const text = await readFile(journal.path, 'utf8');
      for (const wallet of await Promise.all([1, 2].map(() => open(url, { journal, store: openStore(file('db')) })))) {
        assert.deepEqual(await wallet.pay(paid), receipt);
        await assert.rejects(wallet.wait(refused.id), notApplied('InsufficientBalance'));
        await Promise.all([wallet.wait(stuck.id), wallet.pay({ to, amount: 4n, id: 'new' })]);
        await wallet.close();
      }
      assert.deepEqual([await readFile(journal.path, 'utf8'), await received()], [text, 7n]);

      const [entry] = await journal.load();
      for (const [id, message] of [['new', /holds the ID/], ['other', /holds the nonce/]]) {
        const other = { load: async () => [{ ...entry, id }] };
        await assert.rejects(open(url, { journal: other, store: openStore(file('db')) }), { message });
      }
    },

    async 'an entry of another sender or chain, or with a changed byte, is an error'() {
      const [{ open, to, signer, journal }, other] = await Promise.all([newAccount(), newAccount()]);
      const fields = { chainId: 'devnet', nonce: 0n, fee: 1n, expiryHeight: 9n, recipient: to, amount: 1n };
      const damaged = await signTransfer(signer, fields);
      damaged.bytes[129] ^= 2;
      const foreign = [signTransfer(other.signer, fields), signTransfer(signer, { ...fields, chainId: 'other' })];
      for (const { bytes } of [damaged, ...(await Promise.all(foreign))]) {
        journal.entries[0] = { id: 'a', transaction: toHex(bytes) };
        await assert.rejects(open(), JournalError);
      }
    },
  };
}
