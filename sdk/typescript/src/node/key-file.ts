// Reads the key files that `bizra-node keygen` writes.

import { readFile } from 'node:fs/promises';

import { fromHex } from '../bytes.js';
import { FormatError } from '../errors.js';
import { secretKeySigner, type Signer } from '../signer.js';

/** Returns the signer for a file of 64 hex digits, in UTF-8 or in UTF-16 as PowerShell writes it. */
export async function readKeyFile(path: string): Promise<Signer> {
  const bytes = await readFile(path);
  const isBigEndian = bytes[0] === 0xfe || bytes[0] === 0;
  const isUtf16 = (isBigEndian || bytes[0] === 0xff || bytes[1] === 0) && bytes.length % 2 === 0;
  if (isUtf16 && isBigEndian) bytes.swap16();

  // `trim` also removes a byte order mark.
  const text = bytes.toString(isUtf16 ? 'utf16le' : 'utf8').trim();
  if (!/^[0-9a-f]{64}$/i.test(text)) throw new FormatError(`${path} is not a key file: it must contain 64 hex digits`);
  return secretKeySigner(fromHex(text));
}
