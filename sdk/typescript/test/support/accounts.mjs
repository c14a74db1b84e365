// Gives each test an account of its own, so that tests can share a devnet and run concurrently.

import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';

import { Address, Client, decodeTransaction, fromHex, secretKeySigner, SUPPLY_MAX, Wallet } from '@bizra/sdk';
import { readKeyFile } from '@bizra/sdk/node';

export const newSigner = () => secretKeySigner(randomBytes(32));
export const newAddress = () => new Address(newSigner().publicKey);
export const nonces = ({ entries }) => entries.map(({ transaction }) => decodeTransaction(fromHex(transaction)).nonce);
export const notApplied = (reason) => ({ name: 'NotApplied', reason });

/** Returns the first truthy result of `read`. */
export async function until(t, read) {
  for (;;) {
    const result = await read();
    if (result) return result;
    await setTimeout(20, undefined, { signal: t.signal });
  }
}

/** Starts a payment that cannot be delivered, and gives up once its status has this reason. Returns the error. */
export async function abandon(t, wallet, request, reason = 'Unavailable') {
  const controller = new AbortController();
  const result = wallet.pay({ ...request, signal: controller.signal }).catch((error) => error);
  await until(t, async () => (await wallet.status(request.id))?.blockedBy?.reason === reason);
  controller.abort();
  return result;
}

export function createAsset(party, changes) {
  const roles = { administrator: party, minter: party, controller: party };
  const definition = { code: 'EUR', decimals: 2, cap: SUPPLY_MAX, powers: { freeze: true }, roles, ...changes };
  return { kind: 'CreateAsset', party, definition };
}

export function memoryJournal() {
  const entries = [];
  return { entries, load: async () => entries, append: async (entry) => void entries.push(entry) };
}

export async function openBank(devnet) {
  const client = new Client(devnet.url);
  const bank = await Wallet.open({ client, signer: await readKeyFile(devnet.keyFile) });
  async function newAccount(amount = 1000n) {
    const secretKey = randomBytes(32);
    const signer = secretKeySigner(secretKey);
    const [address, to, journal] = [new Address(signer.publicKey), newAddress(), memoryJournal()];
    await bank.pay({ to: address, amount });
    const open = (url = devnet.url, options) => Wallet.open({ client: new Client(url), signer, journal, ...options });
    const file = (extension) => join(devnet.root, `${address.hex}.${extension}`);
    await writeFile(file('key'), secretKey.toString('hex'));
    return { signer, address, to, journal, open, file, received: async () => (await client.account(to)).balance };
  }
  return { ...devnet, client, bank, newAccount };
}
