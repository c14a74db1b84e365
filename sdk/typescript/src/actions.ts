// The actions of an atomic transaction. In these types, `A` is `Address | string` for an action to encode.

import type { Address } from './address.js';
import { checkInteger } from './bytes.js';

/** The asset number of the chain's own coin, in which fees are paid. */
export const COIN = 0;
/** The highest cap of an asset, in base units. */
export const SUPPLY_MAX = 2n ** 63n - 1n;
export const KEYS_MAX = 8;

/** In the order of their encoding. */
export const POWERS = ['allowlist', 'freeze', 'clawback', 'pause'] as const;
export const ROLES = ['administrator', 'minter', 'controller'] as const;

/** What an asset's roles can do to its holders. Powers never change. */
export type Powers = Record<(typeof POWERS)[number], boolean>;

/** The accounts that manage an asset. */
export type Roles<A = Address> = Record<(typeof ROLES)[number], A>;

export interface AssetDefinition<A = Address> {
  /** 1 to 12 of A-Z and 0-9. Codes are not unique, so identify an asset by its number. */
  code: string;
  /** Decimal places for display, at most 18. */
  decimals: number;
  /** The highest supply, in base units. */
  cap: bigint;
  /** An omitted power is off. */
  powers: Partial<Powers>;
  roles: Roles<A>;
}

/** An account's keys, and how many of them must sign. */
export interface KeyList<A = Address> {
  threshold: number;
  keys: readonly A[];
}

/** `party` is the account that acts, and its keys must sign. An omitted setting or role stays unchanged. */
export type Action<A = Address> = { party: A } & (
  | { kind: 'Pay'; asset: number; recipient: A; amount: bigint }
  | { kind: 'CreateAsset'; definition: AssetDefinition<A> }
  | { kind: 'Mint'; asset: number; recipient: A; amount: bigint }
  | { kind: 'Burn'; asset: number; amount: bigint }
  | { kind: 'SetHolder'; asset: number; holder: A; allowed?: boolean; frozen?: boolean }
  | { kind: 'Clawback'; asset: number; holder: A; recipient: A; amount: bigint }
  | { kind: 'SetAsset'; asset: number; roles?: Partial<Roles<A>>; paused?: boolean }
  | ({ kind: 'SetKeys' } & KeyList<A>)
);

export function checkAsset(asset: unknown): number {
  return checkInteger(asset, 'asset', 2 ** 32 - 1);
}

/** Builds an object from the value of each name, in order. It omits undefined values. */
export function recordOf<K extends string, V>(names: readonly K[], value: (name: K, index: number) => V): Record<K, V> {
  const entries = names.map((name, index) => [name, value(name, index)]);
  return Object.fromEntries(entries.filter((entry) => entry[1] !== undefined)) as Record<K, V>;
}
