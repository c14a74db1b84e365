// A wallet's account, sponsor and signers. They sign its transactions.

import { abortable } from '../abort.js';
import { COIN, KEYS_MAX, type Action } from '../actions.js';
import { Address } from '../address.js';
import { equal, toHex } from '../bytes.js';
import { FormatError } from '../errors.js';
import { chooseExpiryHeight, type Chain } from '../responses.js';
import { signChecked, type Signer } from '../signer.js';
import { defaultFee, hasFormat2 } from '../signing-rules.js';
import { atomicMessage, transferMessage, withSignatures, type Transaction } from '../transaction.js';
import { singlePayment, type Order } from './order.js';

/** The account that provides nonces and pays fees: a signer, or an account that has set its keys. */
export type Sponsor = Signer | { account: Address | string; signer: Signer | readonly Signer[] };

/** Everything that a version needs besides its nonce. */
export interface Draft {
  readonly order: Order;
  /** Distinct, and in the order of their keys. */
  readonly signers: readonly Signer[];
  /** The default is that of `defaultFee`. */
  readonly fee: bigint | undefined;
}

/** An account, and the signers that the wallet has for it. */
export class Party {
  readonly address: Address;
  readonly hex: string;
  readonly signers: readonly Signer[];

  constructor(signer: Signer | readonly Signer[], account?: Address | string) {
    const [first, ...others] = [signer].flat();
    if (!first || others.length >= (account === undefined ? 1 : KEYS_MAX)) {
      throw new FormatError(`a wallet or a sponsor needs one signer, or an account and 1 to ${KEYS_MAX} signers`);
    }

    this.address = Address.parse(account ?? new Address(first.publicKey));
    this.hex = this.address.hex;
    this.signers = sorted([first, ...others]);
  }

  get usesOriginalKey(): boolean {
    return areOnly(this.signers, this.address);
  }
}

export class Keyring {
  readonly sender: Party;

  /** `closed` ends the wait for a signer. */
  constructor(readonly account: Party, sponsor: Sponsor | undefined, private readonly closed: AbortSignal) {
    if (!sponsor) this.sender = account;
    else this.sender = 'publicKey' in sponsor ? new Party(sponsor) : new Party(sponsor.signer, sponsor.account);
  }

  signersFor(actions: readonly Action<Address | string>[], coSigners: readonly Signer[] = []): readonly Signer[] {
    const { account, sender } = this;
    if (account === sender && coSigners.length === 0) return account.signers;
    const acts = actions.some(({ party }) => account.address.equals(party));
    return sorted([...sender.signers, ...(acts ? account.signers : []), ...coSigners]);
  }

  /** Returns the signers of a transaction, if the wallet has all of them. */
  sameSigners({ signers: keys }: Transaction, coSigners: readonly Signer[]): readonly Signer[] | undefined {
    const signers = among(sorted([...this.sender.signers, ...this.account.signers, ...coSigners]), keys);
    return signers.length === keys.length ? signers : undefined;
  }

  /** Returns the wallet's own signers, if the order needs no others. A key that `SetKeys` adds must sign. */
  ownSigners({ actions }: Order): readonly Signer[] | undefined {
    const isOwn = (party: Address) => party.equals(this.account.address) || party.equals(this.sender.address);
    const suffice = actions.every(({ kind, party }) => kind !== 'SetKeys' && isOwn(party));
    return suffice ? this.signersFor(actions) : undefined;
  }

  /** Returns a signed transaction, in hex. */
  async sign(draft: Draft, chain: Chain, nonce: bigint): Promise<string> {
    const message = this.#message(draft, chain, nonce, chooseExpiryHeight(chain));
    const signatures = [];
    for (const signer of draft.signers) signatures.push(await abortable(signChecked(signer, message), this.closed));
    return toHex(withSignatures(message, signatures));
  }

  /** Returns a transaction that states a refused request and can never be executed, in hex. */
  describe(draft: Draft, chain: Chain): string {
    const message = this.#message(draft, chain, 0n, 1n);
    const zeroSignatures = draft.signers.map(() => new Uint8Array(64));
    return toHex(withSignatures(message, zeroSignatures));
  }

  #message({ order, signers, fee: fixedFee }: Draft, chain: Chain, nonce: bigint, expiryHeight: bigint): Uint8Array {
    const { chainId, genesisHash } = chain;
    const { actions, memo } = order;
    const sender = this.sender.address;
    const fee = fixedFee ?? defaultFee(chain, actions);

    const payment = singlePayment(order, sender);
    if (!hasFormat2(chain) && payment?.asset === COIN && areOnly(signers, sender)) {
      const { recipient, amount } = payment;
      return transferMessage(sender, { chainId, nonce, fee, expiryHeight, recipient, amount, memo });
    }

    const keys = signers.map(({ publicKey }) => new Address(publicKey));
    return atomicMessage({ chainId, genesisHash, nonce, fee, expiryHeight, sender, signers: keys, actions, memo });
  }
}

/** Returns the signers that have one of these keys. */
export function among(signers: readonly Signer[], keys: readonly Address[]): Signer[] {
  return signers.filter(({ publicKey }) => keys.some(({ bytes }) => equal(bytes, publicKey)));
}

function areOnly(signers: readonly Signer[], key: Address): boolean {
  return signers.every(({ publicKey }) => equal(publicKey, key.bytes));
}

function sorted(signers: readonly Signer[]): Signer[] {
  const byKey = new Map(signers.map((signer) => [toHex(signer.publicKey), signer]));
  return [...byKey].sort(([left], [right]) => (left < right ? -1 : 1)).map(([, signer]) => signer);
}
