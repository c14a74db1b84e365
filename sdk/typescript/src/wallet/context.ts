// What the parts of one wallet share.

import type { Store } from '../store/store.js';
import type { Calls } from './calls.js';
import type { Keyring } from './keyring.js';
import type { NodeLink } from './node-link.js';

/** `console`, and most logging libraries, have these methods. */
export interface Logger {
  info(message: string): void;
  warn(message: string): void;
  /** The default is `warn`. */
  error?(message: string): void;
}

export interface Context {
  readonly node: NodeLink;
  readonly store: Store;
  readonly keyring: Keyring;
  readonly calls: Calls;
  readonly logger: Required<Logger>;
  readonly trustNode: boolean;
  /** Aborts when the wallet is closed. */
  readonly closed: AbortSignal;
}

/** Wraps the application's logger, whose errors must not stop the wallet. */
export function guarded(logger: Logger | undefined): Required<Logger> {
  const method = (level: keyof Logger) => (message: string) => {
    try {
      logger?.[level]?.(`bizra: ${message}`);
    } catch {
      // There is no other place to report it.
    }
  };
  return { info: method('info'), warn: method('warn'), error: method(logger?.error ? 'error' : 'warn') };
}
