// Resends finished payments that a chain lacks after it was restored from a backup. Their outcomes do not change.

import type { Blocker } from '../errors.js';
import type { Account } from '../responses.js';
import { reopened, versionAt, type SignedRecord, type Version } from '../store/store.js';
import { mapConcurrently } from '../tasks.js';
import type { Context } from './context.js';
import { decide, isPast, responseOf } from './decide.js';
import { Resigner } from './resigner.js';
import { blockerOf, situationOf } from './round.js';

export interface Replay {
  isDone: boolean;
  hasProgress: boolean;
  blocker: Blocker | undefined;
}

/** Replays one batch of records, from the nonce of the sender's `account`. */
export async function replay(context: Context, account: Account): Promise<Replay> {
  const { node, store, keyring, logger } = context;
  const [limit, resigner] = [node.batchSize, new Resigner(context)];
  const page = await store.fromNonce(keyring.sender.hex, account.nonce, limit);
  const records = page.filter(({ open }) => !open);
  if (records.length > 0) logger.info(`resending ${records.length} finished payments from nonce ${account.nonce}`);
  const results = await node.submit(records.flatMap(versionsToSend));
  const resultsOf = (record: SignedRecord) => versionsToSend(record).map((version) => results.get(version));
  const lacking = records.filter((record) => !resultsOf(record).map(responseOf).some(isPast));
  const doubtful = records.filter((record) => {
    const responses = resultsOf(record).map(responseOf);
    return record.outcome?.reason === undefined && responses.some(isPast) && !responses.includes('Applied');
  });
  await logDivergence(context, doubtful);

  const steps = await mapConcurrently(lacking, async (record) => {
    const [{ outcome }, version] = [record, versionsToSend(record).at(-1)];
    if (!version) return outcome?.reason === undefined ? reopened(record) : resigner.cancel(record, outcome.reason);
    const response = responseOf(results.get(version));
    const draft = await resigner.redraft(record, version, response);
    const step = decide([response], { isFirst: false, ...situationOf(version, draft) });
    return step === 'Renew' && draft ? resigner.renew(record, version, response, draft) : undefined;
  });
  const changes = steps.filter((record) => record !== undefined);
  if (changes.length > 0) await store.update(changes);

  const [first] = lacking;
  return {
    isDone: records.length === 0 || (!first && page.length < limit),
    hasProgress: changes.length > 0 || first !== records[0],
    blocker: missingNonce(account, page) ?? (first && blockerOf(first, resultsOf(first).at(-1))),
  };
}

/** Reports the applied payments whose nonces the restored chain has used without applying any of their versions. */
async function logDivergence({ node, logger }: Context, records: readonly SignedRecord[]): Promise<void> {
  const results = await node.submit(records.flatMap(paymentsOf));
  for (const record of records) {
    const own = paymentsOf(record).map((version) => results.get(version));
    const [responses, failed] = [own.map(responseOf), own.find((result) => result?.status === 'Failed')];
    if (responses.includes('Applied')) continue;
    let cause = `another transaction used nonce ${record.nonce}`;
    if (failed?.status === 'Failed') cause = `it failed with ${String(failed.failure)}`;
    else if (responses.some((response) => response !== 'NonceUsed')) continue;
    logger.error(`payment "${record.id}" was applied, but on the restored chain ${cause}; reconcile it manually`);
  }
}

function paymentsOf({ versions }: SignedRecord): Version[] {
  return versions.filter(({ cancels }) => cancels === undefined);
}

/** The applied version goes before a renewed one, so that the payment keeps its transaction ID if it can. */
function versionsToSend(record: SignedRecord): Version[] {
  const { versions, outcome } = record;
  if (!outcome) return [];
  if (outcome.reason !== undefined) return versions.filter(({ cancels }) => cancels !== undefined).slice(-1);
  const [applied, newest] = [versionAt(record, outcome.version ?? 0), paymentsOf(record).at(-1)];
  return newest && newest.transaction !== applied.transaction ? [applied, newest] : [applied];
}

function missingNonce({ nextNonce: nonce }: Account, page: readonly SignedRecord[]): Blocker | undefined {
  const next = page.find((record) => record.nonce >= nonce);
  if (!next || next.nonce === nonce) return undefined;
  const detail = `the node and the store lack this nonce; send any transfer with "bizra-node tx send --nonce ${nonce}"`;
  return { nonce, id: undefined, reason: 'NonceTooHigh', detail };
}
