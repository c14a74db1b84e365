// Signs further versions of stored payments. One instance serves one round, and reads the chain and the keys once.

import { cached } from '../cache.js';
import { EXPIRY_BLOCKS, type Chain } from '../responses.js';
import { decodeVersion, type SignedRecord, type Version } from '../store/store.js';
import { nextNonce } from './admission.js';
import type { Call } from './calls.js';
import type { Context } from './context.js';
import type { Response } from './decide.js';
import { among, type Draft } from './keyring.js';
import { cancellationBy, costOf, orderOf } from './order.js';

export class Resigner {
  #chain: Promise<Chain> | undefined;
  #drafts: Map<string, Draft> | undefined;
  readonly #keysOf = cached((address: string) => this.context.node.keys(address));
  readonly #accountOf = cached((address: string) => this.context.node.account(address));

  /** The waiting calls contribute their co-signers, and their fees, which a journal does not mark as fixed. */
  constructor(private readonly context: Context, private readonly calls: readonly Call[] = []) {}

  /** Returns the draft for signing a rejected version again, if the wallet has the keys. */
  async redraft(record: SignedRecord, version: Version, response: Response): Promise<Draft | undefined> {
    const { keyring } = this.context;
    const transaction = decodeVersion(version);
    if ('body' in transaction) return undefined;
    this.#drafts ??= new Map(this.calls.flatMap(({ id, draft }) => (draft ? [[id, draft]] : [])));
    const request = record.account === keyring.account.hex ? this.#drafts.get(record.id) : undefined;
    const order = orderOf(transaction);
    const isFixed = version.cancels === undefined && (record.fixedFee || request?.fee !== undefined);
    let signers = keyring.ownSigners(order) ?? request?.signers;
    if (response !== 'Unauthorized') {
      signers = keyring.sameSigners(transaction, request?.signers ?? []) ?? signers;
    } else if (signers) {
      if (among(signers, transaction.signers).length === signers.length) return undefined;
      const { keys, threshold } = await this.#keysOf(record.sender);
      if (among(signers, keys).length < threshold) return undefined;
    }
    return signers && { order, signers, fee: isFixed ? transaction.fee : undefined };
  }

  /** Returns nothing unless the chain confirms the rejection, so that a faulty node cannot make a record grow. */
  async renew(record: SignedRecord, old: Version, response: Response, draft: Draft): Promise<SignedRecord | undefined> {
    const { finalizedHeight, minimumFee } = await (this.#chain ??= this.context.node.readChain());
    const { expiryHeight, fee } = decodeVersion(old);
    if (response === 'Expired' && finalizedHeight < expiryHeight) return undefined;
    if (response === 'ExpiryTooFar' && expiryHeight <= finalizedHeight + BigInt(EXPIRY_BLOCKS)) return undefined;
    if (response === 'FeeTooLow' && fee >= minimumFee) return undefined;
    this.context.logger.info(`signing payment "${record.id}" again after ${response}`);
    return this.#add(record, draft, old.cancels);
  }

  /** Needs no node, so that a payment can be canceled during an outage. */
  cancel(record: SignedRecord, reason: string): Promise<SignedRecord> {
    const { address, signers } = this.context.keyring.sender;
    this.context.logger.info(`canceling payment "${record.id}" with the reason ${reason}`);
    return this.#add(record, { order: cancellationBy(address), signers, fee: undefined }, reason);
  }

  /** Moves a payment to the next nonce. It is stored alone: a skipped update among several would leave a gap. */
  async renumber(record: SignedRecord, draft: Draft): Promise<void> {
    const { node, store, logger } = this.context;
    await (this.#chain ??= node.readChain());
    const account = await this.#accountOf(record.sender);
    const nonce = nextNonce(await store.position(record.sender, account.nonce), account);
    logger.info(`payment "${record.id}" has lost nonce ${record.nonce}; signing it with nonce ${nonce}`);
    await store.update([await this.#add({ ...record, nonce, versions: [] }, draft, undefined)]);
  }

  async #add(record: SignedRecord, draft: Draft, cancels: string | undefined): Promise<SignedRecord> {
    const [{ keyring }, { chain }] = [this.context, this.context.node];
    const transaction = await keyring.sign(draft, chain, record.nonce);
    if (cancels !== undefined) return { ...record, cost: 0n, versions: [...record.versions, { transaction, cancels }] };
    const cost = costOf(draft.order, keyring.sender.address, draft.fee ?? chain.minimumFee);
    return { ...record, cost, versions: [...record.versions, { transaction }] };
  }
}
