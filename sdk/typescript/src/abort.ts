// Waits that an `AbortSignal` can interrupt.

/** One listener serves all waits on a signal, because Node.js warns about more than ten. */
const callbacks = new WeakMap<AbortSignal, Set<() => void>>();

/** Calls `callback` when the signal aborts, or at once if it has. Returns a function that unsubscribes. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal?.aborted) callback();
  if (!signal || signal.aborted) return () => undefined;

  const waiting = callbacks.get(signal) ?? new Set();
  if (!callbacks.has(signal)) {
    callbacks.set(signal, waiting);
    signal.addEventListener('abort', () => waiting.forEach((notify) => notify()), { once: true });
  }
  waiting.add(callback);
  return () => waiting.delete(callback);
}

/** Waits for a promise, or throws the signal's reason. The promise's work continues. */
export function abortable<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (!signal) return promise;
  return new Promise((resolve, reject) => {
    const unsubscribe = onAbort(signal, () => reject(signal.reason as Error));
    promise.finally(unsubscribe).then(resolve, reject);
  });
}

type Timer = ReturnType<typeof setTimeout>;

export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return waitFor((end) => setTimeout(end, ms), signal);
}

/** Like `sleep`, but it does not keep Node.js running, and `ms` may be infinite. */
export function sleepInBackground(ms: number, signal: AbortSignal): Promise<void> {
  return waitFor((end) => {
    if (ms === Infinity) return undefined;
    const timer = setTimeout(end, ms);
    (timer as { unref?(): void }).unref?.();
    return timer;
  }, signal);
}

function waitFor(start: (end: () => void) => Timer | undefined, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = start(() => {
      unsubscribe();
      resolve();
    });
    const unsubscribe = onAbort(signal, () => {
      clearTimeout(timer);
      reject(signal?.reason as Error);
    });
  });
}
