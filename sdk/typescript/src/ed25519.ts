// Ed25519 with the verification rules of the nodes (ZIP-215).

import * as ed from '@noble/ed25519';
import { sha512 } from '@noble/hashes/sha2.js';

// The library's asynchronous functions need WebCrypto, which browsers provide only to secure origins.
ed.hashes.sha512 ??= sha512;

export const { getPublicKey, sign } = ed;

export function verifySignature(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean {
  if (publicKey.length !== 32 || signature.length !== 64) return false;
  return ed.verify(signature, message, publicKey, { zip215: true });
}

/** False if the bytes are not a curve point, so that no key signs for them, or have small order, so that anyone can. */
export function isUsableKey(publicKey: Uint8Array): boolean {
  try {
    return !ed.Point.fromBytes(publicKey, true).isSmallOrder();
  } catch {
    return false;
  }
}

/** True if anyone can sign for this public key. */
export function isSmallOrder(publicKey: Uint8Array): boolean {
  try {
    return ed.Point.fromBytes(publicKey, true).isSmallOrder();
  } catch {
    return false;
  }
}
