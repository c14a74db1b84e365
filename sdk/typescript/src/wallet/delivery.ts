// A wallet's queue of open payments, and the loop that delivers them while a caller waits.

import { onAbort } from '../abort.js';
import type { Client } from '../client.js';
import { NotApplied, OutcomeUnknown } from '../errors.js';
import type { Receipt } from '../responses.js';
import { Backoff, isTransient } from '../retry.js';
import { attempt } from './attempt.js';
import type { Keyring } from './keyring.js';
import type { Payment } from './payment.js';

/** The number of payments in flight. */
const WINDOW = 64;

/** Each function signs a version, stores it in the journal and adds it to the payment. */
export interface Resigner {
  sameNonce(payment: Payment, cancels: string | undefined, signal: AbortSignal): Promise<void>;
  /** Undefined unless the wallet trusts its node. */
  newNonce: ((payment: Payment, signal: AbortSignal) => Promise<void>) | undefined;
}

interface Waiter {
  payment: Payment;
  settle(result: Receipt | Error): void;
}

export class Delivery {
  /** The open payments, in nonce order. */
  readonly #queue: Payment[] = [];
  readonly #inFlight = new Set<Payment>();
  readonly #waiters = new Set<Waiter>();
  /** Aborts the requests and pauses when the last caller stops waiting, so that the process can exit. */
  #running = new AbortController();

  constructor(
    private readonly client: Client,
    private readonly keyring: Keyring,
    private readonly resigner: Resigner,
  ) {}

  get isIdle(): boolean {
    return this.#queue.length === 0;
  }

  enqueue(payment: Payment): void {
    const place = this.#queue.findLastIndex(({ nonce }) => nonce <= payment.nonce);
    this.#queue.splice(place + 1, 0, payment);
  }

  has(payment: Payment): boolean {
    return this.#queue.includes(payment);
  }

  /** Returns the outcome of a payment that is queued or finished. */
  wait(payment: Payment, signal: AbortSignal | undefined): Promise<Receipt> {
    let unsubscribe: (() => void) | undefined;
    return new Promise<Receipt>((resolve, reject) => {
      const waiter = {
        payment,
        settle: (result: Receipt | Error) => {
          this.#waiters.delete(waiter);
          if (this.#waiters.size === 0) this.#running.abort();
          if (result instanceof Error) reject(result);
          else resolve(result);
        },
      };
      this.#waiters.add(waiter);
      if (payment.outcome) waiter.settle(payment.outcome);
      unsubscribe = onAbort(signal, () => waiter.settle(new OutcomeUnknown(payment.id, signal?.reason)));
      this.#fillWindow();
    }).finally(() => unsubscribe?.());
  }

  #fillWindow(): void {
    if (this.#waiters.size === 0) return;
    if (this.#running.signal.aborted) this.#running = new AbortController();
    for (const payment of this.#queue.slice(0, WINDOW)) {
      if (this.#inFlight.size < WINDOW && !this.#inFlight.has(payment)) void this.#run(payment, this.#running.signal);
    }
  }

  async #run(payment: Payment, signal: AbortSignal): Promise<void> {
    this.#inFlight.add(payment);
    try {
      await this.#deliver(payment, signal);
    } catch (error) {
      // The payments stay queued for the next call.
      if (!signal.aborted) {
        for (const waiter of this.#waiters) waiter.settle(new OutcomeUnknown(waiter.payment.id, error));
      }
    }
    this.#inFlight.delete(payment);
    this.#fillWindow();
  }

  /** Returns when the payment has left the window. Throws if the whole wallet cannot make progress. */
  async #deliver(payment: Payment, signal: AbortSignal): Promise<void> {
    const backoff = new Backoff();
    while (this.#queue.indexOf(payment) < WINDOW) {
      const step = await attempt(this.client, this.keyring, payment, this.#queue[0]?.nonce === payment.nonce, signal);
      let failure: unknown;
      try {
        switch (step.action) {
          case 'finish':
            this.#finish(payment, step.outcome);
            return;
          case 'pruned':
            this.#finish(payment, new OutcomeUnknown(payment.id, step.error));
            return;
          case 'halt':
            throw step.error;
          case 'resend':
            failure = step.error;
            break;
          case 'sign':
            await this.resigner.sameNonce(payment, step.cancels, signal);
            break;
          case 'superseded':
            if (!this.resigner.newNonce) {
              this.#finish(payment, new NotApplied('NonceTooLow', 'another transaction has used its nonce'));
              return;
            }
            await this.resigner.newNonce(payment, signal);
            this.#remove(payment);
            this.enqueue(payment);
        }
      } catch (error) {
        if (!isTransient(error)) throw error;
        failure = error;
      }
      await backoff.pause(failure, signal);
    }
  }

  #finish(payment: Payment, result: Receipt | NotApplied | OutcomeUnknown): void {
    this.#remove(payment);
    if (!(result instanceof OutcomeUnknown)) payment.outcome = result;
    for (const waiter of this.#waiters) if (waiter.payment === payment) waiter.settle(result);
  }

  #remove(payment: Payment): void {
    this.#queue.splice(this.#queue.indexOf(payment), 1);
  }
}
