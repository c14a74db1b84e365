// Assets, atomic transactions and account keys.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';

import * as sdk from '@bizra/sdk';
import { openStore } from '@bizra/sdk/node';

import { abandon, createAsset, newSigner, nonces, notApplied } from '../support/accounts.mjs';
import { outage, proxy } from '../support/server.mjs';

const { Address, COIN, signTransaction } = sdk;
const addressOf = ({ publicKey }) => new Address(publicKey);

function assertHas(actual, expected) {
  assert.deepEqual(actual, { ...actual, ...expected });
}

export function assetTests({ url, genesisFile, client, bank, newAccount }) {
  /** Sends from the account of the first signer, and checks the outcome. */
  async function send(signers, actions, failure) {
    const unsigned = await client.prepare({ sender: addressOf(signers[0]), signers: signers.map(addressOf), actions });
    const receipt = await client.waitForReceipt(await client.submit(await signTransaction(unsigned, signers)));
    assert.equal(receipt.failure, failure);
    return receipt;
  }

  async function issue(signer, amount) {
    const party = addressOf(signer);
    const [asset] = await client.createdAssets(await send([signer], [createAsset(party)]));
    await send([signer], [{ kind: 'Mint', party, asset, recipient: party, amount }]);
    return asset;
  }

  /** Gives the signer's account 2 of 3 new keys. A sponsor sends, so the account's nonce stays unused. */
  async function rotate(signer) {
    const keys = Array.from({ length: 3 }, newSigner);
    const action = { kind: 'SetKeys', party: addressOf(signer), threshold: 2, keys: keys.map(addressOf) };
    await send([(await newAccount()).signer, signer, ...keys], [action]);
    return keys;
  }

  async function actionEvents({ id, height }) {
    const events = await Array.fromAsync(client.events({ from: `${height}:0`, follow: false }));
    return events.filter((event) => event.transactionId === id && event.action !== undefined);
  }

  return {
    async 'every action appears in events and queries'() {
      const [{ signer, address: me }, other] = [await newAccount(), newSigner()];
      const [holder, large] = [addressOf(other), 2n ** 60n];
      const creation = createAsset(me, { powers: { allowlist: true, freeze: true, clawback: true, pause: true } });
      const created = await send([signer], [creation]);
      const [asset] = await client.createdAssets(created);
      assertHas((await actionEvents(created))[0], { type: 'AssetCreated', definition: creation.definition });
      const steps = [
        ['SetHolder', 'HolderUpdated', { holder: me, allowed: true, frozen: undefined }],
        ['SetHolder', 'HolderUpdated', { holder, allowed: true, frozen: false }],
        ['Mint', 'AssetMinted', { recipient: me, amount: large + 1n }],
        ['Pay', 'AssetTransferred', { recipient: holder, amount: large }],
        ['SetHolder', 'HolderUpdated', { holder, frozen: true }],
        ['Clawback', 'AssetClawedBack', { holder, recipient: me, amount: 21n }],
        ['Burn', 'AssetBurned', { amount: 4n }],
        ['SetAsset', 'AssetUpdated', { roles: { minter: holder }, paused: true }],
      ];
      const keys = { threshold: 1, keys: [holder] };
      const actions = steps.map(([kind, , fields]) => ({ kind, party: me, asset, ...fields }));
      actions.push({ kind: 'SetKeys', party: me, ...keys });
      const events = await actionEvents(await send([signer, other], actions));
      steps.forEach(([, type, fields], action) => assertHas(events[action], { type, action, asset, ...fields }));
      assertHas(events.at(-1), { type: 'KeysUpdated', account: me, keys });

      assertHas((await Array.fromAsync(client.assets()))[asset - 1], { asset, issuer: me, supply: large - 3n, paused: true });
      assertHas(await client.holding(asset, holder), { balance: large - 21n, allowed: true, frozen: true });
      assertHas(await client.keys(me), keys);
      assertHas(await client.account(me, { height: created.height }), { nonce: 1n, nextNonce: 1n });
      assertHas(await client.asset(asset, { height: created.height }), { ...creation.definition, supply: 0n });
    },

    async 'a failed swap names its action and is provable'() {
      const [{ signer, address, to, received }, other] = [await newAccount(), newSigner()];
      const actions = [
        { kind: 'Pay', party: address, asset: COIN, recipient: to, amount: 5n },
        { kind: 'Pay', party: addressOf(other), asset: 2 ** 32 - 1, recipient: address, amount: 1n },
      ];
      const receipt = await send([signer, other], actions, 'UnknownAsset');
      assert.deepEqual([receipt.failedAction, await received()], [1, 0n]);
      let isExported = false;
      const exported = client.exportReceipt(receipt.id).finally(() => (isExported = true));
      // Payments make blocks faster than an idle chain does.
      while (!isExported) await bank.pay({ to, amount: 1n });
      const [file, list] = [JSON.parse(await exported), sdk.validatorsFromGenesis(await readFile(genesisFile))];
      const { failure, transaction } = sdk.verifyReceipt(file, list);
      assert.deepEqual([failure, transaction.actions], ['UnknownAsset', actions]);
      file.transaction = file.transaction.slice(0, -128) + '0'.repeat(128);
      assert.throws(() => sdk.verifyReceipt(file, list), { reason: 'InvalidSignature' });
    },

    async 'a wallet with several keys pays an asset once'(t) {
      const { open, signer, address: account, to, journal } = await newAccount();
      const [asset, keys, seen] = [await issue(signer, 2n ** 60n), await rotate(signer), new Set()];
      const lossy = await proxy(t, url, async ({ transaction, forward }) => {
        if (!transaction || seen.has(transaction.id)) return;
        seen.add(transaction.id);
        await forward();
        throw new Error('lost');
      });
      const request = { to, asset, amount: 2n ** 55n + 1n, memo: 'm' };
      for (const signers of [keys.slice(0, 2), keys.slice(1)]) {
        const wallet = await open(lossy, { account, signer: signers });
        await assert.rejects(wallet.pay({ ...request, fee: 0n, id: 'canceled' }), notApplied('FeeTooLow'));
        await Promise.all([...'abc'].map((id) => wallet.pay({ ...request, id })));
        await assert.rejects(wallet.pay({ ...request, asset: COIN, id: 'a' }), sdk.PaymentConflict);
        await wallet.close();
      }
      assert.deepEqual([(await client.holding(asset, to)).balance, journal.entries.length], [3n * request.amount, 4]);
    },

    async 'a mint and a swap are applied once, however often their IDs are repeated'() {
      const [{ open, signer, address: me }, other] = [await newAccount(), await newAccount()];
      const asset = await issue(signer, 1n);
      const mint = { id: 'mint', actions: [{ kind: 'Mint', party: me, asset, recipient: me, amount: 100n }] };
      const actions = [
        { kind: 'Pay', party: me, asset, recipient: other.address, amount: 30n },
        { kind: 'Pay', party: other.address, asset: COIN, recipient: me, amount: 7n },
      ];
      const swap = { id: 'swap', actions, coSigners: [other.signer] };
      for (let start = 0; start < 2; start++) {
        const wallet = await open();
        await Promise.all([mint, mint, { ...mint, id: 'equal' }, swap, swap].map((one) => wallet.execute(one)));
        await assert.rejects(wallet.execute({ ...swap, id: 'mint' }), sdk.PaymentConflict);
        await assert.rejects(wallet.execute({ id: 'empty', actions: [] }), notApplied('InvalidArgument'));
        await wallet.close();
      }
      const [holding, { balance }] = [await client.holding(asset, me), await client.account(other.address)];
      assert.deepEqual([holding.balance, balance], [171n, 993n]);
    },

    async 'an open payment names its sponsor to a wallet that has another sender'(t) {
      const [{ open, to, received }, { signer, address }] = [await newAccount(), await newAccount()];
      const [node, request] = [await outage(t, url), { to, amount: 5n, id: 'a' }];
      const sponsored = await open(node.url, { sponsor: { account: address, signer: [signer] } });
      await abandon(t, sponsored, request);
      const alone = await open();
      await assert.rejects(alone.pay(request), { name: 'OutcomeUnknown', message: new RegExp(String(address)) });
      node.isDown = false;
      assert.deepEqual([await sponsored.wait('a'), await received()], [await alone.pay(request), 5n]);
    },

    async 'an asset payment that cannot succeed is not applied'() {
      const { open, signer, address, to, journal } = await newAccount();
      const [asset, wallet] = [await issue(signer, 5n), await open()];
      await assert.rejects(wallet.pay({ to, asset, amount: 6n }), notApplied('InsufficientBalance'));
      await assert.rejects(wallet.pay({ to, asset: 999, amount: 1n }), notApplied('UnknownAsset'));
      await assert.rejects(wallet.pay({ to, asset: 'EUR', amount: 1n }), sdk.FormatError);
      const stranger = await open(url, { account: address, signer: newSigner() });
      await assert.rejects(stranger.pay({ to, amount: 1n }), notApplied('Unauthorized'));
      await send([signer], [{ kind: 'SetHolder', party: address, asset, holder: to, frozen: true }]);
      await assert.rejects(wallet.pay({ to, asset, amount: 5n }), notApplied('HolderFrozen'));
      assert.equal(journal.entries.filter(({ cancels }) => !cancels).length, 1);
    },

    async 'a journal survives a key rotation'() {
      const { open, signer, address: account, to, journal, received } = await newAccount();
      const [wallet, before, after] = [await open(), { to, amount: 1n, id: 'a' }, { to, amount: 2n, id: 'b' }];
      const [receipt, keys] = [await wallet.pay(before), await rotate(signer)];
      await assert.rejects(wallet.pay(after), { name: 'OutcomeUnknown', message: /Unauthorized/ });
      await wallet.close();
      const rotated = await open(url, { account, signer: keys.slice(1) });
      assert.deepEqual((await Promise.all([rotated.pay(before), rotated.pay(after)]))[0], receipt);
      assert.deepEqual([nonces(journal), await received()], [[0n, 1n, 1n], 3n]);
    },

    async "an old node's Unauthorized does not hide an applied payment"(t) {
      const { open, to, journal, received } = await newAccount();
      const lying = await proxy(t, url, async ({ transaction, forward, reject }) => {
        if (!transaction) return;
        await forward();
        await client.waitForReceipt(transaction.id);
        return reject(400, 'Unauthorized');
      }, { batches: false });
      await (await open(lying)).pay({ to, amount: 5n });
      assert.deepEqual([journal.entries.length, await received()], [1, 5n]);
    },

    async 'a foreign atomic entry in the journal is an error'() {
      const { open, signer, address, to, journal } = await newAccount();
      const pay = { kind: 'Pay', party: address, asset: COIN, recipient: to, amount: 1n };
      const valid = await client.prepare({ sender: address, signers: [address], actions: [pay] });
      for (const change of [{ genesisHash: '00'.repeat(32) }, { sender: to, actions: [{ ...pay, party: to }] }]) {
        const { bytes } = await signTransaction(sdk.prepareAtomic({ ...valid, ...change }), [signer]);
        journal.entries[0] = { id: 'a', transaction: sdk.toHex(bytes) };
        await assert.rejects(open(), sdk.JournalError);
      }
    },

    async "the manual's programs issue, co-sign and pay"() {
      const manual = await readFile(new URL('../../../../docs/sdk-typescript.md', import.meta.url), 'utf8');
      const section = manual.slice(manual.indexOf('## Assets'), manual.indexOf('## Signers'));
      const program = [...section.matchAll(/```js\n(.*?)```/gs)].map((match) => match[1]).join('');
      const { open, signer, to, file } = await newAccount();
      const store = openStore(file('db'));
      const [first, second, third] = Array.from({ length: 3 }, newSigner);
      const [wallet, printed] = [await open(url, { store }), []];
      const console = { log: (value) => printed.push(value) };
      const names = { ...sdk, client, signer, wallet, to, store, first, second, third, console };
      const run = new Function(...Object.keys(names), `return (async () => { ${program}; return asset; })()`);
      const asset = await run(...Object.values(names));
      assert.deepEqual([printed[0], (await client.holding(asset, to)).balance], ['12.50', 1850n]);
    },
  };
}
