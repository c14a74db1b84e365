// Submits many transactions: in one request, or one by one to a node or gateway without the batch route.

import { toHex } from './bytes.js';
import { ApiError, FormatError } from './errors.js';
import type { Http, RequestOptions } from './http.js';
import { Fields } from './json.js';
import { readReceipt, type Receipt } from './responses.js';
import { hasReason, isTransient } from './retry.js';
import { CONCURRENCY, mapConcurrently } from './tasks.js';
import { transactionId } from './transaction.js';

const TRANSACTIONS_MAX = 1_024;
const BODY_MAX_BYTES = 2 ** 20;
/** The time after which a server without the batch route may have been upgraded. */
const PROBE_INTERVAL_MS = 60_000;
/** With these, a node or a gateway states that it lacks the batch route, or does not accept a body of this size. */
const NO_BATCH_ROUTE_STATUSES = [404, 405, 413];
const REJECTION_STATUSES = [400, 409, 410, 413];

export interface BatchOptions extends RequestOptions {
  /** How long the node waits for receipts, at most 30,000. The default is 0. */
  waitMs?: number;
}

export type BatchResult =
  | Receipt
  | { id: string; status: 'Pending' }
  /** `retry` says whether the same bytes may be admitted shortly. */
  | { id: string; status: 'Rejected'; reason: string; detail: string; retry: boolean };

/** Returns how many of these transactions, from the first, fit into one request. */
export function countFitting(transactions: readonly Uint8Array[]): number {
  // The first transaction has no comma.
  let bodyBytes = '{"transactions":[]}'.length - 1;
  let count = 0;
  for (const { length } of transactions) {
    bodyBytes += 2 * length + '"",'.length;
    if (bodyBytes > BODY_MAX_BYTES || count === TRANSACTIONS_MAX) break;
    count++;
  }
  return count;
}

export class Batches {
  #probeAt = 0;

  constructor(private readonly http: Http) {}

  /** The number of transactions that are submitted at a time. */
  get size(): number {
    return performance.now() < this.#probeAt ? CONCURRENCY : TRANSACTIONS_MAX;
  }

  async submit(transactions: readonly Uint8Array[], { waitMs = 0, signal }: BatchOptions): Promise<BatchResult[]> {
    if (countFitting(transactions) < transactions.length) {
      throw new FormatError(`a batch has at most ${TRANSACTIONS_MAX} transactions and 1 MiB of hex; split this one`);
    }

    if (performance.now() >= this.#probeAt) {
      try {
        return await this.#submitTogether(transactions, waitMs, signal);
      } catch (error) {
        const lacksRoute = error instanceof ApiError && NO_BATCH_ROUTE_STATUSES.includes(error.status);
        if (!lacksRoute) throw error;
        this.#probeAt = performance.now() + PROBE_INTERVAL_MS;
      }
    }

    return mapConcurrently(transactions, async (bytes) => {
      const result = await this.#submitOne(bytes, waitMs, signal);
      if (result.status === 'Pending') waitMs = 0;
      return result;
    });
  }

  async #submitTogether(
    transactions: readonly Uint8Array[],
    waitMs: number,
    signal: AbortSignal | undefined,
  ): Promise<BatchResult[]> {
    const request = { body: { transactions: transactions.map(toHex) }, waitMs, signal };
    const response = await this.http.json(`/v1/transactions/batch?waitMilliseconds=${waitMs}`, request);

    const results = response.array('results');
    if (results.length !== transactions.length) throw new FormatError('the node did not answer each transaction');
    return transactions.map((bytes, index) => readResult(new Fields(results[index]), transactionId(bytes)));
  }

  async #submitOne(bytes: Uint8Array, waitMs: number, signal: AbortSignal | undefined): Promise<BatchResult> {
    const id = transactionId(bytes);
    let result: BatchResult = { id, status: 'Pending' };
    try {
      await this.http.json('/v1/transactions', { body: { transaction: toHex(bytes) }, signal });
    } catch (error) {
      if (!isRejection(error)) throw error;
      const { reason, detail, retryAfterMs } = error;
      result = { id, status: 'Rejected', reason, detail, retry: isTransient(error) || retryAfterMs > 0 };
      // The transaction may have been applied before the keys changed.
      if (reason !== 'Unauthorized') return result;
      waitMs = 0;
    }

    try {
      const path = `/v1/transactions/${id}?waitMilliseconds=${waitMs}`;
      return readReceipt(await this.http.json(path, { waitMs, signal }), id);
    } catch (error) {
      if (hasReason(error, 'NotFound')) return result;
      throw error;
    }
  }
}

/** Tells a node's statement about a transaction from the failure of a request, such as a gateway's `Unauthorized`. */
function isRejection(error: unknown): error is ApiError {
  if (!(error instanceof ApiError) || error.reason.startsWith('Http')) return false;
  return REJECTION_STATUSES.includes(error.status) || error.reason === 'Busy';
}

function readResult(body: Fields, id: string): BatchResult {
  const status = body.string('status');
  if (status === 'Pending') return { id, status };
  if (status !== 'Rejected') return readReceipt(body, id);
  return { id, status, reason: body.string('reason'), detail: body.string('detail'), retry: body.boolean('retry') };
}
