// Tags, with which a payment's ID travels on the chain, as docs/wire-format.md specifies.

import { sha256 } from '@noble/hashes/sha2.js';

import { Address } from './address.js';
import { concat, utf8 } from './bytes.js';

export const TAG_BYTES = 16;
export const HEAD_BYTES = 24;

/** A transaction's request to append `tag` to the list of `account`, whose head must be `previous`. */
export interface TagLink {
  readonly account: Address;
  readonly previous: Uint8Array;
  readonly tag: Uint8Array;
}

/** Returns the link for an account's ID. The default head is that of the empty list. */
export function tagLink(owner: Address | string, id: string, previous?: Uint8Array): TagLink {
  const account = Address.parse(owner);
  const tag = sha256(concat(utf8('bizra/v1/tag\0'), account.bytes, utf8(id))).slice(0, TAG_BYTES);
  return { account, previous: previous ?? new Uint8Array(HEAD_BYTES), tag };
}

/** Returns the head once the tag is appended. */
export function headAfter({ previous, tag }: TagLink): Uint8Array {
  return sha256(concat(utf8('bizra/v1/tags\0'), previous, tag)).slice(0, HEAD_BYTES);
}
