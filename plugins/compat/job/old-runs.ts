/**
 * Converts a job that data format 10 has stored as a workflow's run with one step: a head as its state, and entries for its start, its
 * steps and its result. It keeps its task, id, attempts, checkpoint, callers and next start. So `TASKS` must keep the names of those steps.
 *
 * Reads convert it in memory. The key's next turn stores the record, and removes the old entries.
 */

import type { CloudEvent, Entry } from '../../../core/hooks/index.ts';
import { jobOfRun, startOfRun } from '../../job/from-run.ts';
import { moveLargeValues } from '../../job/large-values.ts';
import type { Job, JobRecord, Loaded, Next, Start } from '../../job/record.ts';
import { OUTCOME_KEEP_MS, outcomeEntry } from '../../runs/outcomes.ts';
import type { StepRecord, WorkflowRun } from '../../runs/run-state.ts';
import type { SchemaOutput } from '../../runs/values.ts';
import { issueInState } from '../runs/old-records.ts';

/** How many entries one commit removes. A job has a few. The rest of a workflow's go when its key is forgotten. */
const REMOVED_MAX = 1000;
const WAS_WORKFLOW =
  'it was started as a workflow, and its definition is now a job: a retry runs that from its beginning';

interface OldHead extends Omit<WorkflowRun, 'steps' | 'early'> {
  readonly order?: number;
  readonly number?: number;
  readonly retries?: number;
  readonly retry?: string;
  readonly held?: { readonly error: string; readonly stack?: string };
  readonly replacedUpTo?: number;
  readonly deadStart?: string;
  readonly refusedAtMs?: number;
  readonly asked?: { readonly runs: readonly number[] };
}

interface OldStart {
  readonly event: CloudEvent;
  readonly offset?: number;
  readonly output?: SchemaOutput;
}

interface OldStep extends StepRecord {
  readonly number: number;
  readonly task?: string;
  /** 0 if its task is aborted. */
  readonly lastAttempt?: number;
  readonly checkpoint?: unknown;
  readonly isExhausted?: true;
}

interface OldEntries {
  readonly start?: OldStart;
  readonly result?: { readonly value?: unknown };
  readonly next?: Omit<Next, 'start'> & { readonly id: string; readonly start: OldStart };
  readonly starts?: JobRecord['starts'];
}

interface Converted extends Loaded {
  /** The changes that remove its old entries. */
  readonly oldEntries?: Readonly<Record<string, null>>;
}

/** Only a converted job has the stack of its hold, and keeps it in its record. */
type ConvertedJob = Job & { readonly heldStack?: string | undefined };

export const heldStackOf = (job: ConvertedJob) => job.heldStack;

/** Like `moveLargeValues`, also for a job that was just converted, and has stored none of its values in today's form. */
export function entryChangesOf(record: JobRecord, { record: before, oldEntries }: Converted) {
  return oldEntries ? { ...oldEntries, ...moveLargeValues(record, undefined) } : moveLargeValues(record, before);
}

export function isOldRun(state: unknown): state is OldHead {
  return issueInState(state) === null;
}

export function convert(head: OldHead, entries: readonly Entry[]): Converted {
  const byName = Object.fromEntries(entries.map(({ name, value }) => [name, value]));
  const { next, starts }: OldEntries = byName;
  const { workflow: queue, order = 0, deadStart, refusedAtMs = 0, asked } = head;
  const job = jobOf(head, byName, entries);
  const outcomes = asked?.runs.filter((run) => outcomeEntry(run) in byName) ?? [];
  const record = {
    queue,
    order,
    job,
    next: next && {
      number: next.number,
      start: startOf(next.id, next.start),
      dueAtMs: next.dueAtMs,
      callers: unlessEmpty(next.callers),
    },
    starts,
    refusal: deadStart === undefined ? undefined : { error: deadStart, atMs: refusedAtMs },
    // The last of them was replaced when the job began.
    kept: unlessEmpty(outcomes.map((run) => [run, (head.startedAtMs ?? 0) + OUTCOME_KEEP_MS] as const)),
  };
  const removed = Object.keys(byName).filter((name) => !outcomes.some((run) => name === outcomeEntry(run)));
  return { record, oldEntries: Object.fromEntries(removed.slice(0, REMOVED_MAX).map((name) => [name, null])) };
}

function jobOf(head: OldHead, { start, result }: OldEntries, entries: readonly Entry[]): Job | undefined {
  // Up to data format 6, a workflow's state had its event.
  const event = start?.event ?? head.event;
  if (head.status === 'not-started' || event === undefined) return undefined;
  // The cast is safe, because an entry's name determines its type.
  const all = entries.flatMap(({ name, value }) => (name.startsWith('step/') ? (value as OldStep) : []));
  const steps = head.isJob ? all.filter(({ number }) => number > (head.replacedUpTo ?? 0)) : [];
  const held = head.held && ({ status: 'held', error: head.held.error } as const);
  const job = jobOfRun({ ...head, ...held, event, steps, result: result?.value ?? head.result });
  Object.assign(job, { number: head.number ?? 0, start: startOf(job.start.id, start ?? { event }) });
  if (head.isJob) return withTask(job, head, steps);
  return head.status === 'running' ? { ...job, phase: 'failing', error: WAS_WORKFLOW, dueAtMs: undefined } : job;
}

function withTask(job: Job, { retries, retry, held }: OldHead, steps: readonly OldStep[]): ConvertedJob {
  const run = steps.find(({ name }) => name === 'run');
  const isRequeued = job.phase === 'queued' && run?.task !== undefined && run.lastAttempt === 0;
  return {
    ...job,
    phase: isRequeued ? 'requeued' : job.phase,
    task: steps.find(({ task }) => task !== undefined)?.task,
    run: job.run && { ...job.run, isExhausted: run?.isExhausted },
    checkpoint: run?.checkpoint === undefined ? undefined : { value: run.checkpoint },
    retries,
    heldStack: held?.stack,
    hasBegun: job.phase === 'queued' && !isRequeued ? true : undefined,
    wantsRetry: retry === 'requested' || undefined,
  };
}

function startOf(id: string, { event, offset, output = 'unstorable' }: OldStart): Start {
  return { ...startOfRun(id, event, output === 'same' ? undefined : output), offset };
}

function unlessEmpty<Item>(list: readonly Item[] | undefined): readonly Item[] | undefined {
  return list?.length ? list : undefined;
}
