// Proves outcomes through a node that is not trusted.

import type { Client } from './client.js';
import { ApiError } from './errors.js';
import type { RequestOptions } from './http.js';
import { Fields } from './json.js';
import { readClaim, type ProvenOutcome, type SignedStatement } from './receipt/outcomes.js';
import { hasSigned, validatorsFromGenesis, type ValidatorList } from './receipt/validators.js';
import { advanceValidators, check, decode, type VerifiedReceipt } from './receipt/verify.js';
import { decodeTransaction, hasValidSignature } from './transaction.js';

/**
 * Checks a node's outcomes against the signatures of the chain's validators, and follows their changes. A false proof
 * throws a `ReceiptError`. After any error, the transaction may have any outcome.
 */
export class Verifier {
  readonly #client: Client;
  /** The last list that links have led to. */
  #latest: ValidatorList;
  readonly #earlier: ValidatorList[] = [];

  /** It proves no outcome from before the epoch of `trusted`. */
  constructor(client: Client, trusted: ValidatorList) {
    this.#client = client;
    this.#latest = trusted;
  }

  /** Trusts the validators of the genesis with this hash, which it downloads from the node. */
  static async fromGenesisHash(client: Client, genesisHash: string, options: RequestOptions = {}): Promise<Verifier> {
    const trusted = validatorsFromGenesis(await client.genesisFile(options));
    const isThisChain = trusted.genesisHash === genesisHash.toLowerCase();
    check(isThisChain, 'WrongChain', `the node's genesis has the hash ${trusted.genesisHash}`);
    return new Verifier(client, trusted);
  }

  /** Waits for a transaction, and returns it with its proven outcome. **That outcome can be a failure.** */
  async confirm(id: string, options: RequestOptions = {}): Promise<VerifiedReceipt> {
    const { height, index, transaction: bytes } = await this.#client.waitForReceipt(id, options);
    if (!bytes) throw new ApiError(404, 'NotFound', `the node does not store transaction ${id}`);

    const transaction = decode('InvalidProof', () => decodeTransaction(bytes));
    const [proven] = await this.prove(height, [index], options);
    const isTransaction = proven?.id === id.toLowerCase() && transaction.id === proven.id;
    check(isTransaction, 'InvalidProof', 'the node has proven another transaction, so try another node');

    // In format 2, the ID does not cover the signatures.
    check(hasValidSignature(transaction), 'InvalidSignature', 'a signature of the transaction is invalid');
    return { ...proven, transaction };
  }

  /** Returns the proven outcomes at up to 1,024 positions of one block. */
  async prove(height: bigint, indices: readonly number[], options: RequestOptions = {}): Promise<ProvenOutcome[]> {
    const body = await this.#client.outcomes(height, indices, options);
    const [outcomes, statement] = decode('InvalidProof', () => readClaim(new Fields(body), height, indices));

    // The validators seldom change, so links are read only if the known ones have not signed.
    if (this.#isSigned(statement)) return outcomes;

    for (const link of await this.#client.validatorChanges({ ...options, from: this.#latest.epoch })) {
      const next = advanceValidators(this.#latest, [link]);
      if (next.epoch > this.#latest.epoch) this.#earlier.push(this.#latest);
      this.#latest = next;
    }

    const remedy = 'try another node, or a new validator list if the chain was restarted';
    check(this.#isSigned(statement), 'NoQuorum', `no quorum of epoch ${statement.epoch} has signed; ${remedy}`);
    return outcomes;
  }

  #isSigned({ epoch, message, signatures }: SignedStatement): boolean {
    const list = [...this.#earlier, this.#latest].findLast((known) => known.epoch <= epoch);
    check(list, 'NoQuorum', `the proof is from epoch ${epoch}, before the trusted list; use an older list`);
    return hasSigned(list, message(list.domain), signatures);
  }
}
