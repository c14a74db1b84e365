// Signs further versions of stored payments. One instance serves one round, and reads the chain and the keys once.

import { cached } from '../cache.js';
import { EXPIRY_BLOCKS, type Chain } from '../responses.js';
import { decodeVersion, versionAt, type SignedRecord, type Version } from '../store/store.js';
import { hasValidSignature, type Transaction } from '../transaction.js';
import { nextNonce } from './admission.js';
import type { Call } from './calls.js';
import type { Context } from './context.js';
import type { Response } from './decide.js';
import { among, type Draft } from './keyring.js';
import { cancellationBy, costOf, isSameOrder, orderOf } from './order.js';

/** Another version can overcome these responses. */
const OUTDATED: readonly Response[] = ['Expired', 'ExpiryTooFar', 'FeeTooLow', 'Unauthorized', 'NonceUsed'];

export class Resigner {
  #chain: Promise<Chain> | undefined;
  #drafts: Map<string, Draft> | undefined;
  readonly #keysOf = cached((address: string) => this.context.node.keys(address));
  readonly #accountOf = cached((address: string) => this.context.node.account(address));

  /** The waiting calls contribute their requests, co-signers and fees, which a journal does not mark as fixed. */
  constructor(private readonly context: Context, private readonly calls: readonly Call[] = []) {}

  /** Returns the draft for signing a rejected version again, if the wallet has the keys and may use them. */
  async redraft(record: SignedRecord, version: Version, response: Response): Promise<Draft | undefined> {
    if (!OUTDATED.includes(response)) return undefined;

    const old = decodeVersion(version);
    // Any stored transaction can be labeled as a cancellation, so its content is never copied.
    const draft = version.cancels === undefined ? this.#payment(record, old, response) : this.#cancellation();
    if (!draft || response !== 'Unauthorized') return draft;

    // The node has rejected the last keys, so only other keys that the account accepts can help.
    const hasNewKeys = among(draft.signers, old.signers).length !== draft.signers.length;
    if (!hasNewKeys) return undefined;
    const { keys, threshold } = await this.#keysOf(record.sender);
    return among(draft.signers, keys).length < threshold ? undefined : draft;
  }

  /** Others can write to a shared store. There, a key signs only what it has signed or a call has stated. */
  #payment(record: SignedRecord, old: Transaction, response: Response): Draft | undefined {
    const { keyring, store } = this.context;
    if ('body' in old) return undefined;

    this.#drafts ??= new Map(this.calls.flatMap(({ id, draft }) => (draft ? [[id, draft]] : [])));
    const request = record.account === keyring.account.hex ? this.#drafts.get(record.id) : undefined;
    const order = orderOf(old);
    const first = versionAt(record, 0);
    const hasFixedFee = record.fixedFee || request?.fee !== undefined;
    const fee = hasFixedFee ? old.fee : undefined;

    // The keys of the old version can repeat their own signatures.
    const oldSigners = response === 'Unauthorized' ? undefined : keyring.sameSigners(old, request?.signers ?? []);
    if (!store.isShared) {
      const signers = oldSigners ?? keyring.ownSigners(order) ?? request?.signers;
      return signers && { order, signers, fee };
    }

    if (oldSigners && isSameOrder(order, first) && this.#isSignedFor(record, old)) {
      return { order, signers: oldSigners, fee };
    }
    return request && isSameOrder(request.order, first) ? request : undefined;
  }

  #isSignedFor({ sender, nonce }: SignedRecord, old: Transaction): boolean {
    const { chainId, genesisHash } = this.context.node.chain;
    const isForChain = old.chainId === chainId && (old.genesisHash ?? genesisHash) === genesisHash;
    return isForChain && old.sender.hex === sender && old.nonce === nonce && hasValidSignature(old);
  }

  #cancellation(): Draft {
    const { address, signers } = this.context.keyring.sender;
    return { order: cancellationBy(address), signers, fee: undefined };
  }

  /** Returns nothing unless the chain confirms the rejection, so that a faulty node cannot make a record grow. */
  async renew(record: SignedRecord, old: Version, response: Response, draft: Draft): Promise<SignedRecord | undefined> {
    const { finalizedHeight, minimumFee } = await this.#readChain();
    const { expiryHeight, fee } = decodeVersion(old);
    if (response === 'Expired' && finalizedHeight < expiryHeight) return undefined;
    if (response === 'ExpiryTooFar' && expiryHeight <= finalizedHeight + BigInt(EXPIRY_BLOCKS)) return undefined;
    if (response === 'FeeTooLow' && fee >= minimumFee) return undefined;

    this.context.logger.info(`signing payment "${record.id}" again after ${response}`);
    return this.#add(record, draft, old.cancels);
  }

  /** Needs no node, so that a payment can be canceled during an outage. */
  cancel(record: SignedRecord, reason: string): Promise<SignedRecord> {
    this.context.logger.info(`canceling payment "${record.id}" with the reason ${reason}`);
    return this.#add(record, this.#cancellation(), reason);
  }

  /** Moves a payment to the next nonce. It is stored alone: a skipped update among several would leave a gap. */
  async renumber(record: SignedRecord, draft: Draft): Promise<void> {
    const { store, logger } = this.context;
    await this.#readChain();
    const account = await this.#accountOf(record.sender);
    const nonce = nextNonce(await store.position(record.sender, account.nonce), account);

    logger.info(`payment "${record.id}" has lost nonce ${record.nonce}; signing it with nonce ${nonce}`);
    const moved = await this.#add({ ...record, nonce, versions: [] }, draft, undefined);
    await store.update([moved]);
  }

  #readChain(): Promise<Chain> {
    this.#chain ??= this.context.node.readChain();
    return this.#chain;
  }

  async #add(record: SignedRecord, draft: Draft, cancels: string | undefined): Promise<SignedRecord> {
    const { keyring, node } = this.context;
    const { chain } = node;
    const transaction = await keyring.sign(draft, chain, record.nonce);
    if (cancels !== undefined) return { ...record, cost: 0n, versions: [...record.versions, { transaction, cancels }] };

    const cost = costOf(draft.order, keyring.sender.address, chain, draft.fee);
    return { ...record, cost, versions: [...record.versions, { transaction }] };
  }
}
