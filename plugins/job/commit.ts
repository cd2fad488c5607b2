/** Turns a finished turn into the handler's result: the record, its labels, timers and entries, and the replies that are due. */

import type { TypedResult } from '../../core/hooks/index.ts';
import { entryChangesOf } from '../compat/job/old-runs.ts';
import { traceAndPriorityOf } from '../runs/attempts.ts';
import type { RunOutcome } from '../runs/commands.ts';
import { dropOutcomes, keepOutcome, OUTCOME_KEEP_MS } from '../runs/outcomes.ts';
import { tellParent } from './parent.ts';
import { type Loaded, labelsOf, timersOf } from './record.ts';
import { outcomeOfJob, repliesToCallers } from './replies.ts';
import { storedOf } from './stored.ts';
import type { Turn } from './turn.ts';

export const FORGOTTEN = {
  state: null,
  entries: null,
  labels: null,
  timers: { continue: null, forget: null, expire: null },
};

type Commit = { -readonly [Name in keyof TypedResult]: TypedResult[Name] } & { stream?: null; priority?: unknown };

export function commitOf(turn: Turn, loaded: Loaded, key: string): TypedResult {
  const { record, replies, tasks } = turn;
  const { job } = record;
  if (job === undefined && record.refusal === undefined) return { ...FORGOTTEN, replies };

  if (job?.owner !== undefined) tellParent(turn, loaded.record?.job);
  for (const ended of turn.answers) replies.push(...repliesToCallers(ended));
  const entries = { ...entryChangesOf(record, loaded), ...updateOutcomes(turn) };

  const { trace, priority } = traceAndPriorityOf(job?.start.event);
  const commit: Commit = {
    state: storedOf(record, key),
    labels: labelsOf(record),
    timers: timersOf(record, turn.rules.keepMs),
    trace,
    priority,
  };
  if (turn.clearsStream) commit.stream = null;
  if (!isEmpty(entries)) commit.entries = entries;
  if (!isEmpty(tasks)) commit.tasks = tasks;
  if (replies.length > 0) commit.replies = replies;
  return commit;
}

/** Keeps the outcome of a job that this turn has replaced, and drops expired ones. @returns the entries that change */
function updateOutcomes({ record, replaced, nowMs }: Turn): Readonly<Record<string, RunOutcome | null>> {
  const isRecent = replaced !== undefined && nowMs - (replaced.endedAtMs ?? 0) < OUTCOME_KEEP_MS;
  if (!isRecent && record.kept === undefined) return {};
  const { kept, entries } = isRecent
    ? keepOutcome(record.kept, { ...outcomeOfJob(replaced), entry: undefined }, nowMs)
    : dropOutcomes(record.kept ?? [], nowMs);
  record.kept = kept;
  return entries;
}

function isEmpty(fields: object): boolean {
  for (const _ in fields) return false;
  return true;
}
