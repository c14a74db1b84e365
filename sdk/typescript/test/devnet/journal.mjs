// Payment IDs, and restarts from a journal.

import assert from 'node:assert/strict';
import { appendFile } from 'node:fs/promises';
import { join } from 'node:path';

import { decodeTransaction, JournalError, PaymentConflict, signTransfer, toHex } from '@bizra/sdk';
import { FileJournal } from '@bizra/sdk/node';

import { problem, proxy } from '../support/server.mjs';

export function journalTests({ url, root, newAccount }) {
  return {
    async 'one ID pays once, and only for the same recipient, amount and memo'() {
      const { open, to, address, journal } = await newAccount();
      const [wallet, request] = [await open(), { to, amount: 5n, memo: 'm', id: 'a' }];
      const [first, second] = await Promise.all([wallet.pay(request), wallet.pay(request)]);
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

    async 'a failure of the signer or the journal consumes no nonce'(t) {
      const { open, to, signer, journal, received } = await newAccount();
      const external = { ...signer };
      const wallet = await open(url, { signer: external });
      const fail = () => Promise.reject(new Error('failed'));
      t.mock.method(external, 'sign', fail, { times: 1 });
      t.mock.method(journal, 'append', fail, { times: 1 });
      await assert.rejects(wallet.pay({ to, amount: 1n }), { name: 'NotApplied', reason: 'SignerFailed' });
      await assert.rejects(wallet.pay({ to, amount: 2n }), { name: 'OutcomeUnknown' });
      await wallet.pay({ to, amount: 4n });
      assert.equal(await received(), 4n);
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
