// Gives each test an account of its own, so that tests can share a devnet and run concurrently.

import { randomBytes } from 'node:crypto';

import { Address, Client, decodeTransaction, fromHex, secretKeySigner, SUPPLY_MAX, Wallet } from '@bizra/sdk';
import { readKeyFile } from '@bizra/sdk/node';

export const newSigner = () => secretKeySigner(randomBytes(32));
export const newAddress = () => new Address(newSigner().publicKey);
export const nonces = ({ entries }) => entries.map(({ transaction }) => decodeTransaction(fromHex(transaction)).nonce);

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
    const signer = newSigner();
    const [address, to, journal] = [new Address(signer.publicKey), newAddress(), memoryJournal()];
    await bank.pay({ to: address, amount });
    const open = (url = devnet.url, options) => Wallet.open({ client: new Client(url), signer, journal, ...options });
    return { signer, address, to, journal, open, received: async () => (await client.account(to)).balance };
  }
  return { ...devnet, client, bank, newAccount };
}
