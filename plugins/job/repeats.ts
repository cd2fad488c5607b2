/** The starts that a job's key remembers, and what becomes of one that is sent again (E338). */

import { type CloudEvent, RequestError } from '../../core/hooks/index.ts';
import { hasOtherDigest } from '../compat/runs/old-records.ts';
import { DATA_DIGEST_CHARS, dataDigestOf, isSameStart, reusedIdWarning } from '../runs/ids.ts';
import {
  DROP_REASONS,
  findOriginal,
  findStart,
  isSecondChance,
  type KeyStarts,
  type KnownStart,
  NEVER_HANDLED_MS,
  withStart,
} from '../runs/known-starts.ts';
import { hasChosenKey, keyIsTaken } from '../runs/owner.ts';
import { answer, isExhausted, retry } from './actions.ts';
import type { StartInput } from './inputs.ts';
import { isEnd } from './phases.ts';
import type { Job, JobRecord, Start, Value } from './record.ts';
import { addCaller, isSameData } from './starts.ts';
import type { Rules, Turn } from './turn.ts';

/** The number of the job that the key's latest start has led to. */
export function latestRun({ next, job }: JobRecord): number {
  return next?.number ?? job?.number ?? 0;
}

export function startsOf({ job, starts }: Partial<JobRecord>): KeyStarts {
  return { starts, event: job?.start.event, number: job?.number };
}

/** @param run  the job that it has led to */
export function rememberStart(turn: Turn, { event, data }: Start, run = latestRun(turn.record)): void {
  const { record, nowMs: atMs } = turn;
  const dropped = turn.hasIgnored ? 'ignored' : undefined;
  record.starts = withStart(record.starts ?? [], event, { atMs, run, digest: digestOfData(data), dropped });
}

function digestOfData({ digest, value }: Value): string {
  return digest?.slice(0, DATA_DIGEST_CHARS) ?? dataDigestOf(value);
}

/** The start that this event repeats, if it is a repeat. */
export function originalOf(
  record: JobRecord,
  event: CloudEvent,
  { keepMs }: Rules,
  nowMs: number,
): KnownStart | undefined {
  return findOriginal(startsOf(record), event, nowMs - Math.max(keepMs.done, keepMs.failed));
}

function hasOtherData(job: Job, { atMs, digest }: KnownStart, { data }: Start): boolean {
  if (atMs === undefined) return !isSameData(job.start.data, data);
  return hasOtherDigest(digest, digestOfData(data));
}

/**
 * Handles a start that is sent again. It begins no job, and its caller waits for the job of the original start.
 * @returns whether this start is such a repeat
 */
export function answerRepeat(turn: Turn, job: Job, input: StartInput): boolean {
  const { record, nowMs, rules } = turn;
  const { event } = input.start;
  const original = originalOf(record, event, rules, nowMs);
  if (original === undefined || isSecondChance(original, event)) return false;
  // A parent's retry may correct its data.
  if (event.workflowcall === undefined && hasOtherData(job, original, input.start))
    turn.warnings.push(reusedIdWarning(event));
  if (original.run === job.number) rejoin(turn, job, input);
  else if (original.run === record.next?.number) addCaller(turn, record.next, input.caller);
  else if (event.workflowcall === 'retry' && !hasChosenKey(event)) return false;
  else refuse(turn, input, 'it was sent before, and its run has been replaced');
  return true;
}

function rejoin(turn: Turn, job: Job, input: StartInput): void {
  const { start, caller } = input;
  const { id, redriveof, workflowcall, workflowcorrected, workflowundone, workflowstep } = start.event;
  const first = job.start.event;
  if (workflowundone && job.phase === 'done' && workflowstep !== first.workflowstep)
    return refuse(turn, input, 'its caller has undone the result of this job: give its event another id');
  if (caller === null) {
    // Somebody who redrives a start expects an effect.
    if (redriveof !== undefined && id !== first.id) refuse(turn, input, 'the key already has a run');
    return;
  }
  // Like a step that is retried with new code, the job keeps its id and its checkpoint.
  if (workflowcorrected !== undefined && isExhausted(job) && isSameStart(first, start.event))
    job.start = { ...start, id: job.start.id };
  if (workflowcall === 'retry') retry(turn, job);
  addCaller(turn, job, caller);
  if (isEnd(job.phase)) answer(turn, job);
}

/** A child neither joins another job, nor lets others change it. One that has used up its attempts is open, because its parent waits. */
export function isKeyTaken(job: Job, { start }: StartInput): boolean {
  if (hasChosenKey(job.start.event)) return !isEnd(job.phase) || isExhausted(job);
  return hasChosenKey(start.event) && !isEnd(job.phase);
}

export function refuseTakenKey(turn: Turn, input: StartInput): void {
  const { record } = turn;
  const { start, caller } = input;
  if (hasChosenKey(start.event)) turn.replies.push(keyIsTaken(caller, 'open'));
  else refuse(turn, input, DROP_REASONS.taken);
  // A parent asks again and again, which must not push out the key's other ids.
  if (findStart(startsOf(record), start.event) !== undefined) return;
  const atMs = caller === null ? turn.nowMs : NEVER_HANDLED_MS;
  const fate = { atMs, run: latestRun(record), digest: digestOfData(start.data), dropped: 'taken' } as const;
  record.starts = withStart(record.starts ?? [], start.event, fate);
}

function refuse(turn: Turn, { start, caller }: StartInput, why: string): void {
  const text = `event ${JSON.stringify(start.event.type)} starts nothing: ${why}`;
  if (caller !== null) turn.replies.push({ to: caller, error: new RequestError('failed', text) });
  else if (why === DROP_REASONS.taken) turn.letter = text;
  else turn.warnings.push([why, text]);
}
