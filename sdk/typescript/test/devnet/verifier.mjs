// A verifier reports only outcomes that the validators have signed, whatever its node says.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';

import { Client, COIN, ReceiptError, signTransaction, tagLink, toHex, Verifier } from '@bizra/sdk';
import { prepareAtomic, validatorsFromGenesis } from '@bizra/sdk';

import { problem, proxy } from '../support/server.mjs';

const attestations = (signatures) => ({ attestations: { epoch: 0, signatures } });

export function verifierTests({ url, genesisFile, client, newAccount }) {
  async function payer() {
    const { signer, address: sender, to } = await newAccount();
    const { chainId, genesisHash } = await client.chain();
    const terms = { chainId, genesisHash, sender, signers: [sender], fee: 1n, expiryHeight: 50_000n };
    const actions = [{ kind: 'Pay', party: sender, asset: COIN, recipient: to, amount: 5n }];
    const send = async (nonce, tag) => {
      const transaction = await signTransaction(prepareAtomic({ ...terms, actions, nonce, tag }), [signer]);
      const { height, index } = await client.waitForReceipt(await client.submit(transaction));
      return { transaction, id: transaction.id, height, index };
    };
    return { sender, to, genesisHash, send };
  }

  async function faceLies(t, payment, other) {
    let lie;
    const lying = await proxy(t, url, async ({ path, forward }) => {
      const response = await forward();
      if (!path.includes(lie.route) || !response.ok) return response;
      return lie.response?.() ?? Response.json({ ...(await response.json()), ...lie.fields });
    });
    const verifier = new Verifier(new Client(lying), validatorsFromGenesis(await readFile(genesisFile)));

    const honest = await client.outcomes(payment.height, [payment.index]);
    const replayed = await client.outcomes(other.height, [other.index]);
    const unsigned = toHex(payment.transaction.bytes.subarray(0, -64));
    for (lie of [
      { route: '/outcomes', fields: { outcomes: [{ ...honest.outcomes[0], outcome: 3 }] } },
      { route: '/outcomes', fields: { outcomes: [{ ...honest.outcomes[0], outcome: 256 }] } },
      { route: '/outcomes', fields: { outcomes: [] } },
      { route: '/outcomes', fields: { transactionsRoot: '00'.repeat(32) } },
      { route: '/outcomes', fields: { attestations: null, headers: null } },
      { route: '/outcomes', fields: attestations([]) },
      { route: '/outcomes', fields: attestations([{ signer: 0, signature: '11'.repeat(64) }]) },
      { route: '/outcomes', response: () => Response.json(replayed) },
      { route: '/transactions/', fields: { height: Number(other.height), index: other.index } },
      { route: '/transactions/', fields: { transaction: toHex(other.transaction.bytes) } },
      { route: '/transactions/', fields: { transaction: unsigned + '00'.repeat(64) } },
    ]) {
      await assert.rejects(verifier.confirm(payment.id), ReceiptError, JSON.stringify(lie));
    }

    lie = { route: '/outcomes', response: () => problem(404, 'NotFound') };
    await assert.rejects(verifier.confirm(payment.id, { signal: AbortSignal.timeout(200) }), { name: 'TimeoutError' });

    // The outcome comes from the proof.
    lie = { route: '/transactions/', fields: { status: 'Failed', failure: 'Expired' } };
    assert.equal((await verifier.confirm(payment.id)).status, 'Applied');
  }

  return {
    async 'an ID is applied once, and both outcomes are proven'() {
      const { sender, to, genesisHash, send } = await payer();
      const tag = tagLink(sender, 'order-17');
      const verifier = await Verifier.fromGenesisHash(client, genesisHash);
      const first = await verifier.confirm((await send(0n, tag)).id);
      const second = await verifier.confirm((await send(1n, tag)).id);
      assert.deepEqual([first.status, first.transaction.tag, second.failure], ['Applied', tag, 'TagStale']);
      assert.equal((await client.account(to)).balance, 5n);
      await assert.rejects(Verifier.fromGenesisHash(client, '00'.repeat(32)), { reason: 'WrongChain' });
    },

    async 'a false proof by attestations or by headers is refused'(t) {
      const { send } = await payer();
      const other = await send(0n);
      const payment = await send(1n);
      await faceLies(t, payment, other);

      // The node forgets the attestations once a header covers the block.
      let nonce = 2n;
      while (!(await client.outcomes(payment.height, [payment.index])).headers) await send(nonce++);
      await faceLies(t, payment, other);
    },
  };
}
