// Signers, which keep the secret key out of the rest of the package.

import { getPublicKey, signingFunction, verifySignature } from './ed25519.js';
import { FormatError, SignerError } from './errors.js';

/** A key in memory, an HSM, a KMS or anywhere else. */
export interface Signer {
  /** The 32 bytes of the Ed25519 public key. */
  readonly publicKey: Uint8Array;
  /** Returns the 64 bytes of a plain (not prehashed) Ed25519 signature. */
  sign(message: Uint8Array<ArrayBuffer>): Promise<Uint8Array>;
}

/** The signers of `secretKeySigner`. Verifying their signatures would take longer than making them. */
const builtIn = new WeakSet<Signer>();

/** Makes a signer from the 32 bytes of an Ed25519 secret key. */
export function secretKeySigner(secretKey: Uint8Array): Signer {
  if (!(secretKey instanceof Uint8Array) || secretKey.length !== 32) {
    throw new FormatError('a secret key is a Uint8Array of 32 bytes');
  }
  const key = Uint8Array.from(secretKey);
  const sign = signingFunction(key);
  const signer = Object.freeze({
    publicKey: getPublicKey(key),
    sign: (message: Uint8Array) => Promise.resolve(sign(message)),
  });
  builtIn.add(signer);
  return signer;
}

/** Signs a message, and verifies what an external signer returns. */
export async function signChecked(signer: Signer, message: Uint8Array): Promise<Uint8Array> {
  if (builtIn.has(signer)) return signer.sign(message as Uint8Array<ArrayBuffer>);
  const signature = await signer.sign(Uint8Array.from(message));
  if (signature instanceof Uint8Array && verifySignature(signer.publicKey, message, signature)) return signature;
  throw new SignerError('the signer must return a Uint8Array with a plain Ed25519 signature by its public key');
}
