// Addresses, and their Bech32m and hex forms.

import { bech32m } from '@scure/base';

import { equal, fromHex, toHex } from './bytes.js';
import { FormatError } from './errors.js';

const PREFIX = 'bizra';
const BECH32M_LENGTH = 64;

/** An account's Ed25519 public key. */
export class Address {
  readonly bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    if (bytes.length !== 32) throw new FormatError(`an address has 32 bytes, not ${bytes.length}`);
    this.bytes = Uint8Array.from(bytes);
  }

  /** Parses Bech32m or hex. Errors do not quote the text, because it may be a secret key that was pasted by mistake. */
  static parse(address: Address | string): Address {
    if (address instanceof Address) return address;
    if (typeof address !== 'string') throw new FormatError('an address must be a string or an Address');

    const text = address.trim();
    if (/^(0x)?[0-9a-f]{64}$/i.test(text)) return new Address(fromHex(text.slice(-64)));

    if (!/^bizra1[0-9a-z]*$/i.test(text)) {
      throw new FormatError(`an address is "${PREFIX}1" followed by letters and digits, or 64 hex digits`);
    }
    if (text.length !== BECH32M_LENGTH) {
      throw new FormatError(`a Bech32m address has ${BECH32M_LENGTH} characters, not ${text.length}`);
    }
    if (text !== text.toLowerCase() && text !== text.toUpperCase()) {
      throw new FormatError('a Bech32m address must not mix uppercase and lowercase');
    }

    const decoded = bech32m.decodeUnsafe(text);
    if (decoded?.prefix !== PREFIX) throw new FormatError('the address has a wrong checksum; check it for typos');
    const bytes = bech32m.fromWordsUnsafe(decoded.words);
    if (!bytes) throw new FormatError('the address has padding bits that are not zero');
    return new Address(bytes);
  }

  get hex(): string {
    return toHex(this.bytes);
  }

  equals(other: Address | string): boolean {
    return equal(this.bytes, Address.parse(other).bytes);
  }

  /** Returns the Bech32m form. */
  toString(): string {
    return bech32m.encode(PREFIX, bech32m.toWords(this.bytes));
  }

  toJSON(): string {
    return this.toString();
  }
}

/** Removes repeated addresses, and keeps the order. */
export function distinct(addresses: readonly (Address | string)[]): Address[] {
  const parsed = addresses.map((address) => Address.parse(address));
  return [...new Map(parsed.map((address) => [address.hex, address])).values()];
}
