// Resends finished payments that a chain lacks after it was restored from a backup. Their outcomes do not change.

import type { BatchResult } from '../batch.js';
import type { Blocker } from '../errors.js';
import type { Account } from '../responses.js';
import { reopened, versionAt, type SignedRecord, type Version } from '../store/store.js';
import { mapConcurrently } from '../tasks.js';
import type { Context } from './context.js';
import { decide, isPast, responseOf, type Response } from './decide.js';
import { Resigner } from './resigner.js';
import { blockerOf, situationOf } from './round.js';

export interface Replay {
  isDone: boolean;
  hasProgress: boolean;
  blocker: Blocker | undefined;
}

type Results = ReadonlyMap<Version | undefined, BatchResult>;

/** Replays one batch of records, from the nonce of the sender's `account`. */
export async function replay(context: Context, account: Account): Promise<Replay> {
  const { node, store, keyring, logger } = context;
  const limit = node.batchSize;
  const page = await store.fromNonce(keyring.sender.hex, account.nonce, limit);
  const records = page.filter(({ open }) => !open);

  if (records.length > 0) logger.info(`resending ${records.length} finished payments from nonce ${account.nonce}`);
  const results = await node.submit(records.flatMap(versionsToSend));

  const lacking = records.filter((record) => !responsesOf(record, results).some(isPast));
  const doubtful = records.filter((record) => mayHaveDiverged(record, results));
  await logDivergence(context, doubtful);

  const resigner = new Resigner(context);
  const steps = await mapConcurrently(lacking, (record) => changeFor(record, results, resigner));
  const changes = steps.filter((record) => record !== undefined);
  if (changes.length > 0) await store.update(changes);

  const [firstLacking] = lacking;
  const isLastPage = page.length < limit;
  return {
    isDone: records.length === 0 || (!firstLacking && isLastPage),
    hasProgress: changes.length > 0 || firstLacking !== records[0],
    blocker: missingNonce(account, page) ?? (firstLacking && rejectionOf(firstLacking, results)),
  };
}

function responsesOf(record: SignedRecord, results: Results): Response[] {
  return versionsToSend(record).map((version) => responseOf(results.get(version)));
}

function rejectionOf(record: SignedRecord, results: Results): Blocker | undefined {
  const newest = versionsToSend(record).at(-1);
  return newest && blockerOf(record, results.get(newest));
}

/** True for an applied payment whose nonce the chain has used without applying a version that was sent. */
function mayHaveDiverged(record: SignedRecord, results: Results): boolean {
  const responses = responsesOf(record, results);
  return record.outcome?.reason === undefined && responses.some(isPast) && !responses.includes('Applied');
}

/** Returns the change that a record needs before the chain can execute it, if any. */
async function changeFor(
  record: SignedRecord,
  results: Results,
  resigner: Resigner,
): Promise<SignedRecord | undefined> {
  const version = versionsToSend(record).at(-1);
  if (!version) {
    const reason = record.outcome?.reason;
    return reason === undefined ? reopened(record) : resigner.cancel(record, reason);
  }

  const response = responseOf(results.get(version));
  const draft = await resigner.redraft(record, version, response);
  const step = decide([response], { isFirst: false, ...situationOf(version, draft) });
  return step === 'Renew' && draft ? resigner.renew(record, version, response, draft) : undefined;
}

/** Reports the applied payments whose nonces the restored chain has used without applying any of their versions. */
async function logDivergence({ node, logger }: Context, records: readonly SignedRecord[]): Promise<void> {
  const results = await node.submit(records.flatMap(paymentsOf));
  for (const record of records) {
    const cause = divergenceOf(record, results);
    if (cause === undefined) continue;
    logger.error(`payment "${record.id}" was applied, but on the restored chain ${cause}; reconcile it manually`);
  }
}

/** Describes what has happened instead of the payment, if the results prove that it was not applied. */
function divergenceOf(record: SignedRecord, results: Results): string | undefined {
  const own = paymentsOf(record).map((version) => results.get(version));
  const responses = own.map(responseOf);
  if (responses.includes('Applied')) return undefined;

  const failed = own.find((result) => result?.status === 'Failed');
  if (failed?.status === 'Failed') return `it failed with ${String(failed.failure)}`;

  const isSuperseded = responses.every((response) => response === 'NonceUsed');
  return isSuperseded ? `another transaction used nonce ${record.nonce}` : undefined;
}

function paymentsOf({ versions }: SignedRecord): Version[] {
  return versions.filter(({ cancels }) => cancels === undefined);
}

/** The applied version goes before a renewed one, so that the payment keeps its transaction ID if it can. */
function versionsToSend(record: SignedRecord): Version[] {
  const { versions, outcome } = record;
  if (!outcome) return [];
  if (outcome.reason !== undefined) return versions.filter(({ cancels }) => cancels !== undefined).slice(-1);

  const applied = versionAt(record, outcome.version ?? 0);
  const newest = paymentsOf(record).at(-1);
  return newest && newest.transaction !== applied.transaction ? [applied, newest] : [applied];
}

function missingNonce({ nextNonce: nonce }: Account, page: readonly SignedRecord[]): Blocker | undefined {
  const next = page.find((record) => record.nonce >= nonce);
  if (!next || next.nonce === nonce) return undefined;
  const detail = `the node and the store lack this nonce; send any transfer with "bizra-node tx send --nonce ${nonce}"`;
  return { nonce, id: undefined, reason: 'NonceTooHigh', detail };
}
