// Decides which failures to retry, and how long to pause.

import { sleep } from './abort.js';
import { ApiError, ConnectionError } from './errors.js';

const READ_RETRY_MS = 10_000;
const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 2_000;

export function isTransient(error: unknown): boolean {
  if (error instanceof ApiError) return error.status >= 500 || [408, 412, 429].includes(error.status);
  return error instanceof ConnectionError;
}

export function hasReason(error: unknown, ...reasons: string[]): boolean {
  return error instanceof ApiError && reasons.includes(error.reason);
}

/** Pauses that double, and are at least as long as `Retry-After` requests. */
export class Backoff {
  #pauseMs = PAUSE_MIN_MS;

  pause(error: unknown, signal: AbortSignal | undefined): Promise<void> {
    const pauseMs = Math.max(this.#pauseMs, error instanceof ApiError ? error.retryAfterMs : 0);
    this.#pauseMs = Math.min(2 * this.#pauseMs, PAUSE_MAX_MS);
    return sleep(pauseMs, signal);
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

/** Returns a function that is true until ten seconds after its first call, which is a read's first failure. */
export function readBudget(): () => boolean {
  let end: number | undefined;
  return () => performance.now() < (end ??= performance.now() + READ_RETRY_MS);
}
