// A wallet's account and signers. They determine the format of its transactions.

import { COIN, KEYS_MAX } from '../actions.js';
import { Address, distinct } from '../address.js';
import { FormatError } from '../errors.js';
import { chooseExpiryHeight, type Chain } from '../responses.js';
import type { Signer } from '../signer.js';
import { prepareAtomic, signTransaction, signTransfer } from '../transaction.js';
import type { SignedPayment } from './payment.js';
import type { Order } from './request.js';

export class Keyring {
  readonly account: Address;
  readonly #signers: [Signer, ...Signer[]];
  readonly #keys: Address[];

  constructor(signer: Signer | readonly Signer[], account: Address | string | undefined) {
    const [first, ...others] = [signer].flat();
    if (!first || others.length >= (account === undefined ? 1 : KEYS_MAX)) {
      throw new FormatError(`a wallet needs one signer, or an account and 1 to ${KEYS_MAX} signers`);
    }
    this.account = Address.parse(account ?? new Address(first.publicKey));
    this.#signers = [first, ...others];
    this.#keys = distinct(this.#signers.map(({ publicKey }) => new Address(publicKey)));
  }

  /** Returns how many of these keys the wallet signs with. */
  count(keys: readonly Address[]): number {
    return this.#keys.filter((own) => keys.some((key) => key.equals(own))).length;
  }

  /** True if the wallet has a key besides these. */
  hasOtherThan(keys: readonly Address[]): boolean {
    return this.count(keys) < this.#keys.length;
  }

  needsFormat2(asset: number): boolean {
    return asset !== COIN || this.hasOtherThan([this.account]);
  }

  async sign(order: Order, chain: Chain, nonce: bigint): Promise<SignedPayment> {
    const { asset, recipient, amount, memo, fee = chain.minimumFee } = order;
    const { chainId, genesisHash } = chain;
    const terms = { chainId, nonce, fee, expiryHeight: chooseExpiryHeight(chain), memo };
    if (!this.needsFormat2(asset)) {
      return { ...(await signTransfer(this.#signers[0], { ...terms, recipient, amount })), asset };
    }
    const actions = [{ kind: 'Pay', party: this.account, asset, recipient, amount }] as const;
    const unsigned = prepareAtomic({ ...terms, genesisHash, sender: this.account, signers: this.#keys, actions });
    return { ...(await signTransaction(unsigned, this.#signers)), asset, recipient, amount, memo };
  }
}
