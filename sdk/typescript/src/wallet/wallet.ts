// Exactly-once payments from one account: assigns nonces, signs, and writes the journal.

import { randomBytes } from '@noble/hashes/utils.js';

import { abortable } from '../abort.js';
import { Address } from '../address.js';
import { toHex } from '../bytes.js';
import type { Client } from '../client.js';
import { FormatError, messageOf, NotApplied, OutcomeUnknown, PaymentConflict } from '../errors.js';
import type { Account, Chain, Receipt } from '../responses.js';
import type { Signer } from '../signer.js';
import { signTransfer, type Transfer } from '../transaction.js';
import { Delivery } from './delivery.js';
import { checkSignatures, restore, type Journal } from './journal.js';
import { Lock } from './lock.js';
import { Payment, type Version } from './payment.js';
import { readOrder, type Order, type PaymentRequest } from './request.js';

const EXPIRY_BLOCKS = 10_000;
const REFRESH_INTERVAL_MS = 10_000;

export interface WalletOptions {
  client: Client;
  signer: Signer;
  /** Without a journal, the wallet forgets its payments and their IDs when the process ends. */
  journal?: Journal;
  /** If the node reports that another transaction used a payment's nonce, sign the payment with a new nonce. */
  trustNode?: boolean;
}

export class Wallet {
  readonly address: Address;
  readonly #options: WalletOptions;
  readonly #payments: Map<string, Payment>;
  readonly #delivery: Delivery;
  /** Guards the nonce, the signer and the journal. */
  readonly #lock = new Lock();
  #chain: Chain;
  #nextNonce = 0n;
  #refreshedAt = -Infinity;
  #refreshFailure: { at: number; error: NotApplied } | undefined;

  /** Loads the journal, and queues its payments whose nonce is unused. They are delivered during the next `pay`. */
  static async open(options: WalletOptions): Promise<Wallet> {
    const { client, signer, journal } = options;
    const address = new Address(signer.publicKey);
    const entries = (await journal?.load()) ?? [];
    const chain = await client.chain();
    return new Wallet(options, chain, await client.account(address), restore(entries, address, chain.chainId));
  }

  private constructor(options: WalletOptions, chain: Chain, account: Account, payments: Map<string, Payment>) {
    this.address = new Address(options.signer.publicKey);
    this.#options = options;
    this.#chain = chain;
    this.#payments = payments;
    this.#delivery = new Delivery(options.client, {
      sameNonce: (payment, cancels, signal) => this.#signSameNonce(payment, cancels, signal),
      newNonce: options.trustNode ? (payment, signal) => this.#signNewNonce(payment, signal) : undefined,
    });
    for (const payment of payments.values()) {
      this.#skipTo(payment.nonce + 1n);
      if (payment.nonce >= account.nonce) this.#resume(payment);
    }
  }

  /**
   * Pays once, and returns the `Applied` receipt. Calls may be concurrent.
   *
   * @throws {NotApplied} The payment was not applied and never will be. Once it is signed, this rests on the word of
   *   the client's node.
   * @throws {OutcomeUnknown} The payment may be applied. Call `pay` again with the error's `id`.
   * @throws {PaymentConflict} The `id` belongs to a different payment.
   */
  async pay(request: PaymentRequest): Promise<Receipt> {
    const { id = toHex(randomBytes(16)), signal } = request;
    if (typeof id !== 'string' || id === '') throw new FormatError('a payment ID must be a string that is not empty');
    const [order, calledAt] = [readOrder(request), performance.now()];
    // A known payment does not wait for the lock. Under the lock, an earlier call may have made it known.
    const findOrCreate = async () => this.#find(id, order) ?? this.#create(id, order, calledAt, signal);
    let payment = this.#find(id, order);
    try {
      payment ??= await abortable(this.#lock.run(findOrCreate), signal);
    } catch (error) {
      throw signal?.aborted ? new OutcomeUnknown(id, signal.reason) : error;
    }
    try {
      return await this.#delivery.wait(payment, signal);
    } finally {
      // The caller never learns a generated ID in this case, so keeping it would only use memory.
      if (request.id === undefined && payment.outcome) this.#payments.delete(id);
    }
  }

  #find(id: string, order: Order | NotApplied): Payment | undefined {
    const payment = this.#payments.get(id);
    if (!payment) return undefined;
    if (order instanceof NotApplied || !payment.matches(order)) throw new PaymentConflict(id);
    // The journal does not record whether the fee was chosen by the caller.
    payment.fee ??= order.fee;
    if (!payment.outcome && !this.#delivery.has(payment)) this.#resume(payment);
    return payment;
  }

  #resume(payment: Payment): void {
    checkSignatures(payment);
    this.#delivery.enqueue(payment);
  }

  async #create(id: string, order: Order | NotApplied, calledAt: number, signal?: AbortSignal): Promise<Payment> {
    if (order instanceof NotApplied) throw order;
    await this.#prepare(order, calledAt, signal);
    signal?.throwIfAborted();
    const transaction = await this.#sign(order, this.#nextNonce).catch((cause: unknown) => {
      throw new NotApplied('SignerFailed', messageOf(cause), { cause });
    });
    // A write that fails may still have stored the entry, and the next start would then deliver it.
    await this.#record(id, { transaction }).catch((cause: unknown) => {
      throw new OutcomeUnknown(id, cause);
    });
    this.#nextNonce++;
    const payment = new Payment(id, transaction);
    payment.fee = order.fee;
    this.#payments.set(id, payment);
    this.#delivery.enqueue(payment);
    return payment;
  }

  /** Rereads the chain and the account if that is due. Only an idle wallet's balance is final enough to check. */
  async #prepare({ amount, fee }: Order, calledAt: number, signal?: AbortSignal): Promise<void> {
    const { isIdle } = this.#delivery;
    if (!isIdle && performance.now() - this.#refreshedAt < REFRESH_INTERVAL_MS) return;
    // The calls that waited during a failed read share its error, instead of taking ten seconds each.
    if (this.#refreshFailure && calledAt < this.#refreshFailure.at) throw this.#refreshFailure.error;
    const { balance } = await this.#refresh(signal).catch((cause: unknown) => {
      const error = new NotApplied('ReadFailed', messageOf(cause), { cause });
      if (!signal?.aborted) this.#refreshFailure = { at: performance.now(), error };
      throw error;
    });
    const cost = amount + (fee ?? this.#chain.minimumFee);
    if (isIdle && balance < cost) {
      throw new NotApplied('InsufficientBalance', `it costs ${cost}, but ${String(this.address)} has ${balance}`);
    }
  }

  async #refresh(signal?: AbortSignal): Promise<Account> {
    const { client } = this.#options;
    const [chain, account] = await Promise.all([client.chain({ signal }), client.account(this.address, { signal })]);
    this.#update(chain);
    this.#skipTo(account.nextNonce);
    this.#refreshedAt = performance.now();
    return account;
  }

  #update(chain: Chain): void {
    // The journal's payments are valid only on the chain that they were signed for.
    if (chain.chainId !== this.#chain.chainId) throw new FormatError(`the node now serves chain ${chain.chainId}`);
    this.#chain = chain;
  }

  #skipTo(nonce: bigint): void {
    if (nonce > this.#nextNonce) this.#nextNonce = nonce;
  }

  async #signSameNonce(payment: Payment, cancels: string | undefined, signal: AbortSignal): Promise<void> {
    this.#update(await this.#options.client.chain({ signal }));
    const cancellation = { recipient: this.address, amount: 0n, memo: new Uint8Array(), fee: undefined };
    const order = cancels === undefined ? { ...payment.transfer, fee: payment.fee } : cancellation;
    await this.#lock.run(() => this.#addVersion(payment, order, payment.nonce, cancels));
  }

  #signNewNonce(payment: Payment, signal: AbortSignal): Promise<void> {
    return this.#lock.run(async () => {
      await this.#refresh(signal);
      await this.#addVersion(payment, { ...payment.transfer, fee: payment.fee }, this.#nextNonce, undefined);
      this.#nextNonce++;
    });
  }

  async #addVersion(payment: Payment, order: Order, nonce: bigint, cancels: string | undefined): Promise<void> {
    const version = { transaction: await this.#sign(order, nonce), cancels };
    await this.#record(payment.id, version);
    payment.add(version);
  }

  #sign({ recipient, amount, memo, fee = this.#chain.minimumFee }: Order, nonce: bigint): Promise<Transfer> {
    const { chainId, finalizedHeight } = this.#chain;
    // The random part makes equal payments from two processes differ, so that they do not share one receipt.
    const expiryHeight = finalizedHeight + BigInt(EXPIRY_BLOCKS - Math.floor((Math.random() * EXPIRY_BLOCKS) / 4));
    return signTransfer(this.#options.signer, { chainId, nonce, fee, expiryHeight, recipient, amount, memo });
  }

  async #record(id: string, { transaction, cancels }: Version): Promise<void> {
    const entry = { id, transaction: toHex(transaction.bytes) };
    await this.#options.journal?.append(cancels === undefined ? entry : { ...entry, cancels });
  }
}
