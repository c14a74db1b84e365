// Decides which failures to retry, and how long to pause.

import { sleep } from './abort.js';
import { ApiError, BizraError, ConnectionError, StoreError } from './errors.js';

const READ_RETRY_MS = 10_000;
const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 2_000;
/** Besides all server errors: a timeout, a node that is behind, and a rate limit. */
const TRANSIENT_STATUSES = [408, 412, 429];

export function isTransient(error: unknown): boolean {
  if (error instanceof ApiError) return error.status >= 500 || TRANSIENT_STATUSES.includes(error.status);
  return error instanceof ConnectionError;
}

/** True for a transient failure of a node, and for any failure of a database or a custom journal. */
export function mayRecover(error: unknown): boolean {
  return isTransient(error) || error instanceof StoreError || !(error instanceof BizraError);
}

export function hasReason(error: unknown, ...reasons: string[]): boolean {
  return error instanceof ApiError && reasons.includes(error.reason);
}

/** Pauses that double, and are at least as long as `Retry-After` requests. */
export class Backoff {
  #pauseMs = PAUSE_MIN_MS;

  /** Returns the length of the next pause, in milliseconds. */
  next(): number {
    const pauseMs = this.#pauseMs;
    this.#pauseMs = Math.min(2 * pauseMs, PAUSE_MAX_MS);
    return pauseMs;
  }

  pause(error: unknown, signal: AbortSignal | undefined): Promise<void> {
    return sleep(Math.max(this.next(), error instanceof ApiError ? error.retryAfterMs : 0), signal);
  }
}

/** Repeats `attempt` for as long as `canRetry` accepts its error. */
export async function retry<T>(
  attempt: () => Promise<T>,
  canRetry: (error: unknown) => boolean,
  signal: AbortSignal | undefined,
): Promise<T> {
  const backoff = new Backoff();
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (!canRetry(error)) throw error;
      await backoff.pause(error, signal);
    }
  }
}

/** Repeats a request after transient failures, for about ten seconds. */
export function retryRead<T>(attempt: () => Promise<T>, signal?: AbortSignal): Promise<T> {
  const hasTime = readBudget();
  return retry(attempt, (error) => isTransient(error) && hasTime(), signal);
}

/** Returns a function that is true until ten seconds after its first call, which is a read's first failure. */
export function readBudget(): () => boolean {
  let end: number | undefined;
  return () => {
    const now = performance.now();
    end ??= now + READ_RETRY_MS;
    return now < end;
  };
}
