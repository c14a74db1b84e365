// Exactly-once payments from one account: assigns nonces, signs, and writes the journal.

import { randomBytes } from '@noble/hashes/utils.js';

import { abortable } from '../abort.js';
import { COIN } from '../actions.js';
import type { Address } from '../address.js';
import { toHex } from '../bytes.js';
import type { Client } from '../client.js';
import { FormatError, messageOf, NotApplied, OutcomeUnknown, PaymentConflict } from '../errors.js';
import type { Account, Chain, Receipt } from '../responses.js';
import { hasReason } from '../retry.js';
import type { Signer } from '../signer.js';
import { Delivery } from './delivery.js';
import { checkSignatures, restore, type Journal } from './journal.js';
import { Keyring } from './keyring.js';
import { Lock } from './lock.js';
import { Payment, type Version } from './payment.js';
import { readOrder, type Order, type PaymentRequest } from './request.js';

const REFRESH_INTERVAL_MS = 10_000;

export interface WalletOptions {
  client: Client;
  /** As many signers as the account's threshold requires. All of them sign every payment. */
  signer: Signer | readonly Signer[];
  /** The account to pay from, if it has set its keys. The default is the address of the only signer. */
  account?: Address | string;
  /** Without a journal, the wallet forgets its payments and their IDs when the process ends. */
  journal?: Journal;
  /** If the node reports that another transaction used a payment's nonce, sign the payment with a new nonce. */
  trustNode?: boolean;
}

export class Wallet {
  readonly address: Address;
  readonly #options: WalletOptions;
  readonly #keyring: Keyring;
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
    const keyring = new Keyring(signer, options.account);
    const entries = (await journal?.load()) ?? [];
    const chain = await client.chain();
    const account = await client.account(keyring.account);
    return new Wallet(options, keyring, chain, account, restore(entries, keyring.account, chain));
  }

  private constructor(
    options: WalletOptions,
    keyring: Keyring,
    chain: Chain,
    account: Account,
    payments: Map<string, Payment>,
  ) {
    this.address = keyring.account;
    this.#keyring = keyring;
    this.#options = options;
    this.#chain = chain;
    this.#payments = payments;
    this.#delivery = new Delivery(options.client, keyring, {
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
    const transaction = await this.#keyring.sign(order, this.#chain, this.#nextNonce).catch((cause: unknown) => {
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
  async #prepare(order: Order, calledAt: number, signal?: AbortSignal): Promise<void> {
    const { isIdle } = this.#delivery;
    if (!isIdle && performance.now() - this.#refreshedAt < REFRESH_INTERVAL_MS) return;
    // The calls that waited during a failed read share its error, instead of taking ten seconds each.
    if (this.#refreshFailure && calledAt < this.#refreshFailure.at) throw this.#refreshFailure.error;
    try {
      const account = await this.#refresh(signal);
      if (isIdle) await this.#check(order, account, signal);
    } catch (cause) {
      if (cause instanceof NotApplied) throw cause;
      const error = new NotApplied('ReadFailed', messageOf(cause), { cause });
      if (!signal?.aborted) this.#refreshFailure = { at: performance.now(), error };
      throw error;
    }
  }

  /** Refuses a payment for which the wallet lacks the keys or the funds. */
  async #check({ asset, amount, fee }: Order, account: Account, signal?: AbortSignal): Promise<void> {
    const { client } = this.#options;
    const expect = (reason: string, what: string, available: bigint | number, needed: bigint | number) => {
      const detail = `it needs ${needed} ${what}, but the wallet of ${String(this.address)} has ${available}`;
      if (available < needed) throw new NotApplied(reason, detail);
    };
    const cost = (asset === COIN ? amount : 0n) + (fee ?? this.#chain.minimumFee);
    expect('InsufficientBalance', 'base units of the coin', account.balance, cost);
    if (this.#keyring.needsFormat2(asset)) {
      const { threshold, keys } = await client.keys(this.address, { signal });
      expect('Unauthorized', "of the account's keys", this.#keyring.count(keys), threshold);
    }
    if (asset !== COIN) {
      const { balance } = await client.holding(asset, this.address, { signal }).catch((cause: unknown) => {
        throw hasReason(cause, 'NotFound') ? new NotApplied('UnknownAsset', messageOf(cause), { cause }) : cause;
      });
      expect('InsufficientBalance', `base units of asset ${asset}`, balance, amount);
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
    if (chain.genesisHash !== this.#chain.genesisHash) throw new FormatError('the node now has another genesis');
    this.#chain = chain;
  }

  #skipTo(nonce: bigint): void {
    if (nonce > this.#nextNonce) this.#nextNonce = nonce;
  }

  async #signSameNonce(payment: Payment, cancels: string | undefined, signal: AbortSignal): Promise<void> {
    this.#update(await this.#options.client.chain({ signal }));
    const cancellation = { asset: COIN, recipient: this.address, amount: 0n, memo: new Uint8Array(), fee: undefined };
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
    const version = { transaction: await this.#keyring.sign(order, this.#chain, nonce), cancels };
    await this.#record(payment.id, version);
    payment.add(version);
  }

  async #record(id: string, { transaction, cancels }: Version): Promise<void> {
    const entry = { id, transaction: toHex(transaction.bytes) };
    await this.#options.journal?.append(cancels === undefined ? entry : { ...entry, cancels });
  }
}
