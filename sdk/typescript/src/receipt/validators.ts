// The validator list that a verifier of receipts trusts.

import { sha256 } from '@noble/hashes/sha2.js';

import { fromHex, toHex } from '../bytes.js';
import { verifySignature } from '../ed25519.js';
import { FormatError } from '../errors.js';
import { Fields } from '../json.js';

export const VALIDATORS_MAX = 128;

export interface Validator {
  /** The consensus key, in hex. */
  readonly publicKey: string;
  readonly power: bigint;
}

export interface ValidatorList {
  readonly chainId: string;
  readonly genesisHash: string;
  /** The hash that votes sign: the genesis hash, or the hash of the last restart document. */
  readonly domain: string;
  readonly epoch: bigint;
  readonly validators: readonly Validator[];
}

export interface IndexedSignature {
  /** The validator's position in its list. */
  signer: number;
  signature: Uint8Array;
}

/** Derives the list of epoch 0 from the exact bytes of the genesis file. */
export function validatorsFromGenesis(genesis: Uint8Array): ValidatorList {
  const file = versionOne(Fields.parse(new TextDecoder().decode(genesis)));
  const genesisHash = toHex(sha256(genesis));
  const validators = readValidators(file.array('validators').map((entry) => new Fields(entry)));
  return { chainId: file.string('chainId'), genesisHash, domain: genesisHash, epoch: 0n, validators };
}

/** Reads a validator list file, as JSON text or already parsed. */
export function parseValidatorList(list: string | object): ValidatorList {
  const file = versionOne(Fields.parse(list));
  file.only('version', 'chainId', 'genesisHash', 'domain', 'epoch', 'validators');
  return {
    chainId: file.string('chainId'),
    genesisHash: file.hash('genesisHash'),
    domain: file.hash('domain'),
    epoch: file.u64('epoch'),
    validators: readValidators(file.array('validators').map((entry) => new Fields(entry).only('publicKey', 'power'))),
  };
}

/** Returns the text of a validator list file, which `parseValidatorList` reads. */
export function formatValidatorList({ chainId, genesisHash, domain, epoch, validators }: ValidatorList): string {
  const listed = validators.map(({ publicKey, power }) => ({ publicKey, power: power.toString() }));
  const text = JSON.stringify({ version: 1, epoch: 0, chainId, genesisHash, domain, validators: listed }, null, 2);
  // JSON.stringify cannot write a bigint as a number.
  return `${text.replace('"epoch": 0', `"epoch": ${epoch}`)}\n`;
}

export function isValidSet(validators: readonly Validator[]): boolean {
  const { size } = new Set(validators.map(({ publicKey }) => publicKey));
  const isWellSized = size === validators.length && size >= 1 && size <= VALIDATORS_MAX;
  return isWellSized && validators.every(({ power }) => power > 0n);
}

/** True if the signers that are in the list have more than two thirds of its power. */
export function hasQuorum({ validators }: ValidatorList, signers: readonly string[]): boolean {
  const sum = (members: readonly Validator[]) => members.reduce((total, { power }) => total + power, 0n);
  return 3n * sum(validators.filter(({ publicKey }) => signers.includes(publicKey))) > 2n * sum(validators);
}

/** True if the signers ascend and form a quorum, and all of their signatures are valid. */
export function hasSigned(list: ValidatorList, message: Uint8Array, signatures: readonly IndexedSignature[]): boolean {
  const keys = signatures.flatMap(({ signer }) => list.validators[signer]?.publicKey ?? []);
  const ascends = signatures.every(({ signer }, place) => signer > (signatures[place - 1]?.signer ?? -1));
  const isQuorum = ascends && keys.length === signatures.length && hasQuorum(list, keys);
  return isQuorum && areValid(keys, message, signatures);
}

/** True if each signature is by the key in the same place. */
export function areValid(keys: string[], message: Uint8Array, signatures: readonly IndexedSignature[]): boolean {
  return signatures.every(({ signature }, place) => verifySignature(fromHex(keys[place] ?? ''), message, signature));
}

export function versionOne(file: Fields): Fields {
  if (file.u32('version') !== 1) throw new FormatError(`version ${file.u32('version')} is not supported`);
  return file;
}

function readValidators(entries: Fields[]): Validator[] {
  const validators = entries.map((entry) => ({ publicKey: entry.hash('publicKey'), power: entry.decimal('power') }));
  if (isValidSet(validators)) return validators;
  throw new FormatError(`a list needs 1 to ${VALIDATORS_MAX} validators with distinct keys and positive powers`);
}
