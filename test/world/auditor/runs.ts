/** What the manual promises of the handle, for jobs and workflows alike (docs/jobs.md#the-handle). A child has the id of its parent's work. */

import {
  acknowledged,
  at,
  between,
  type Call,
  CHILDREN,
  covers,
  type History,
  isBefore,
  isCalm,
  isLasting,
  jumpedIn,
  mayBeBetween,
  mayBeDropped,
  mayBeErased,
  nameOf,
  pieceOf,
  possible,
  type Rules,
  type Run,
  type Span,
  type Target,
  timeOf,
  WORKFLOWS,
} from './history.ts';

const ENDS = ['done', 'failed', 'cancelled'];
const FIRST_READ_MS = 50;

/** A run as `get` or `list` has shown it. */
export interface Seen extends Span, Target, Run {
  readonly start: Call<'start'> | undefined;
  /** `list` may lag. */
  readonly isCurrent: boolean;
}

/** Only runs that a caller has started. */
export function seenRunsOf(history: History): Seen[] {
  const reads = [...acknowledged(history, 'get'), ...acknowledged(history, 'list')];
  return reads
    .filter(({ pipeline }) => !CHILDREN.includes(pipeline ?? '') && pipeline !== 'tick' && pipeline !== 'digest')
    .flatMap(({ name, pipeline, began, ended, value }) =>
      [value ?? []]
        .flat()
        .map((run) => ({ ...run, pipeline, began, ended, start: startOf(history, run.id), isCurrent: name === 'get' })),
    );
}

export function startOf(history: History, id: string): Call<'start'> | undefined {
  return possible(history, 'start').find(({ given }) => given.id === id);
}

export function hasEnded({ phase }: Run): boolean {
  return ENDS.includes(phase);
}

function mayBeCancelled(history: History, start: Call<'start'>, read: Span): boolean {
  // A workflow also takes a cancel that came before its start.
  const since = WORKFLOWS.includes(start.pipeline) ? at(0) : start;
  return possible(history, 'cancel', start).some((cancel) => mayBeBetween(since, cancel, read));
}

/** The cancels that no `runtime.cancel` has dropped by the end of `read`, and that spare no run. */
function firmCancelsOf(history: History, target: Target, read: Span): Call<'cancel'>[] {
  return acknowledged(history, 'cancel', target).filter(
    (cancel) => !cancel.given.isSelective && !mayBeDropped(history, { ...cancel, key: target.key }, read),
  );
}

/** A failed job can change by a retry or a cancel. A read also shows a cancel that is not handled yet, and can still be dropped. */
function isFinal(history: History, seen: Seen, until: Span): boolean {
  if (seen.phase === 'cancelled' && mayBeDropped(history, seen, until)) return false;
  if (seen.phase !== 'failed' || WORKFLOWS.includes(seen.pipeline)) return hasEnded(seen);
  const calls = [...possible(history, 'retry', seen), ...possible(history, 'cancel', seen)];
  return !calls.some((call) => mayBeBetween(seen.isCurrent ? seen : (seen.start ?? seen), call, until));
}

function mayHaveFailed(history: History, { given, key }: Call<'start'>, read: Span): boolean {
  if (given.child === undefined) return isLasting(given);
  const child = { pipeline: given.child, key: `${key}~` };
  const stops = [...possible(history, 'cancel', child), ...possible(history, 'erase', child)];
  const isChildStopped = typeof given.childTimeoutMs === 'number' || stops.some((call) => !isBefore(read, call));
  return given.mishap === 'fatal' || given.isDeclined === true || (given.child !== null && isChildStopped);
}

function hasCause(history: History, seen: Seen, start: Call<'start'>): boolean {
  const isLast = (part: string): boolean => ['run', 'finish', 'close'].includes(part);
  switch (seen.phase) {
    case 'done':
      return (
        seen.result?.id === seen.id &&
        history.attempts.some((one) => one.id === seen.id && isLast(one.part) && one.how === 'returned')
      );
    case 'failed':
      return seen.error !== undefined && mayHaveFailed(history, start, seen);
    case 'cancelled':
      return mayBeCancelled(history, start, seen);
    default:
      return seen.phase !== 'held' || seen.error !== undefined;
  }
}

/** The acknowledged starts that a read has to reflect. */
function startsBefore(history: History, read: Span & Target): Call<'start'>[] {
  return acknowledged(history, 'start', read).filter(
    (one) => isBefore(one, read) && !mayBeErased(history, one, read) && !mayBeDropped(history, one, read),
  );
}

/** `result` picks its run with its first read. Unless a fault holds that up, it is over once a later `get` has its response. */
function firstReadOf(history: History, result: Call<'result'>): Span & Target {
  const get = acknowledged(history, 'get', result).find(({ began }) => began > result.began + FIRST_READ_MS);
  const first = { ...result, ended: Math.min(result.ended, get?.ended ?? Infinity) };
  return isCalm(history, first) ? first : result;
}

/** A later start that must have replaced the run of `id`, once that has ended. */
function successorOf(history: History, id: string, read: Span & Target): Call<'start'> | undefined {
  const own = startOf(history, id);
  const done = acknowledged(history, 'get', read).find(({ value }) => value?.id === id && value.phase === 'done');
  const replaces = (start: Call<'start'>) => start.given.ifOpen !== 'ignore' || (done && isBefore(done, start));
  return startsBefore(history, read).find(
    (start) => own && isBefore(own, start) && replaces(start) && !mayBeCancelled(history, start, read),
  );
}

export const RUN_RULES: Rules = {
  *'only what was started runs'(history) {
    for (const seen of seenRunsOf(history))
      if (seen.start === undefined || !covers(seen.start, seen) || isBefore(seen, seen.start))
        yield `${nameOf(seen)} has ${seen.id} ${timeOf(seen)}, which was refused, lost by a restore or never started`;
  },

  *'get and result reflect each start that has resolved'(history) {
    for (const read of [...acknowledged(history, 'get'), ...acknowledged(history, 'result')]) {
      const [start] = startsBefore(history, read);
      const isMissing = read.name === 'get' ? read.value === undefined : read.value.type === 'no-run';
      if (start !== undefined && isMissing) yield `${nameOf(read)} lacks ${start.given.id} ${timeOf(read)}`;
      const isOver =
        read.value !== undefined && (read.name === 'get' ? hasEnded(read.value) : read.value.type === 'done');
      const id = read.value && ('id' in read.value ? read.value.id : 'result' in read.value && read.value.result.id);
      const next = isOver && id ? successorOf(history, id, read) : undefined;
      if (next !== undefined) yield `${read.name} of ${nameOf(read)} has ${id} ${timeOf(read)}, not ${next.given.id}`;
    }
  },

  *'a result belongs to the start that its caller waits for'(history) {
    for (const read of acknowledged(history, 'result')) {
      const { value } = read;
      const starts = possible(history, 'start', read).filter((start) => !isBefore(read, start));
      const isOwn = (start: Call<'start'>): boolean => {
        if (value.type === 'failed') return mayHaveFailed(history, start, read);
        if (value.type === 'cancelled')
          return [mayBeCancelled, mayBeErased, mayBeDropped].some((mayBe) => mayBe(history, start, read));
        return value.type === 'done' && value.result.id === start.given.id;
      };
      // The rule above knows nothing of a start that was dropped while its caller waited.
      const dropped =
        value.type === 'done' ? successorOf(history, value.result.id, firstReadOf(history, read)) : undefined;
      if (dropped !== undefined && mayBeDropped(history, dropped, read) && !mayBeCancelled(history, dropped, read))
        yield `${nameOf(read)} has ${JSON.stringify(value)} ${timeOf(read)}, for the start of ${dropped.given.id}`;
      if (value.type !== 'no-run' && value.type !== 'timeout' && !starts.some(isOwn))
        yield `${nameOf(read)} has ${JSON.stringify(value)} ${timeOf(read)}, which none of its starts can have`;
    }
  },

  *'get reflects each cancel that has resolved'(history) {
    for (const seen of seenRunsOf(history).filter((one) => one.isCurrent && !hasEnded(one) && !one.isUndoing))
      for (const cancel of firmCancelsOf(history, seen, seen))
        if (seen.start?.outcome === 'acknowledged' && isBefore(seen.start, cancel) && isBefore(cancel, seen))
          yield `${nameOf(seen)} is ${seen.phase} ${timeOf(seen)}, after its cancel ${timeOf(cancel)}`;
  },

  *'the phase of a run has a cause'(history) {
    for (const seen of seenRunsOf(history))
      if (seen.start !== undefined && !hasCause(history, seen, seen.start))
        yield `${nameOf(seen)} is ${seen.phase} with ${seen.id} ${timeOf(seen)}: ${seen.error ?? JSON.stringify(seen.result)}`;
  },

  *'an ended run is final'(history) {
    const all = seenRunsOf(history);
    for (const first of all.filter(hasEnded))
      for (const second of all.filter((one) => one.id === first.id && one.phase !== first.phase))
        if (second.isCurrent && isBefore(first, second) && isFinal(history, first, second))
          yield `${nameOf(first)} was ${first.phase} ${timeOf(first)}, and ${second.phase} ${timeOf(second)}`;
  },

  *'neither a run nor its child works after its end'(history) {
    for (const seen of seenRunsOf(history).filter(hasEnded))
      for (const attempt of history.attempts.filter(({ id, ended }) => id === seen.id && ended > seen.ended))
        if (isFinal(history, seen, attempt))
          yield `${attempt.part} of ${seen.id} ${timeOf(attempt)} has outlived a run that was ${seen.phase} ${timeOf(seen)}`;
  },

  *'after a cancel, nothing begins that had not begun'(history) {
    const parts = ['run', 'charge', 'check', 'finish', 'renew', 'notify', 'close'];
    const forward = history.attempts.filter(({ part }) => parts.includes(part));
    for (const first of forward.filter((one) => one === forward.find((other) => pieceOf(other) === pieceOf(one)))) {
      const start = startOf(history, first.id);
      if (start?.outcome !== 'acknowledged') continue;
      for (const cancel of firmCancelsOf(history, start, first))
        if (isBefore(start, cancel) && isBefore(cancel, first))
          yield `${first.part} of ${first.id} began ${timeOf(first)}, after its cancel ${timeOf(cancel)}`;
    }
  },

  *'a delayed job does not begin early'(history) {
    for (const start of possible(history, 'start')) {
      const { id, delayMs = 0, ifOpen } = start.given;
      const first = history.attempts.find((attempt) => attempt.id === id);
      if (first === undefined || first.began >= start.began + delayMs - jumpedIn(history, between(start, first)) - 1)
        continue;
      // `update` keeps the due time of the job that it replaces, and a later start may bring its own.
      const others = possible(history, 'start', start).filter((one) => one !== start && !isBefore(first, one));
      if (others.every((one) => ifOpen !== 'update' && isBefore(one, start)))
        yield `${id} began ${timeOf(first)}, though it was started ${timeOf(start)} with a delay of ${delayMs} ms`;
    }
  },

  *'a job or a step keeps its id'({ attempts }) {
    const tokens = new Map<string, string>();
    for (const attempt of attempts) {
      const [piece, { token, isDoubtful }] = [pieceOf(attempt), attempt];
      if (token === undefined || isDoubtful) continue;
      const first = tokens.get(piece) ?? token;
      tokens.set(piece, first);
      if (first !== token) yield `${piece} had the ids ${first} and ${token}`;
    }
  },

  *'get, list, counts and result agree'({ surveys }) {
    for (const [pipeline, { got, listed, counts, results }] of surveys.flatMap(({ runs }) => Object.entries(runs))) {
      if (JSON.stringify(got) !== JSON.stringify(listed))
        yield `${pipeline}: get has ${JSON.stringify(got)}, and list has ${JSON.stringify(listed)}`;
      for (const phase of new Set([...Object.keys(counts), ...got.map((run) => run.phase)])) {
        const { length } = got.filter((run) => run.phase === phase);
        if (counts[phase] !== length)
          yield `${pipeline} has ${length} runs that are ${phase}, and counts ${counts[phase]}`;
      }
      for (const [key, ending] of Object.entries(results)) {
        const run = got.find((one) => one.key === key);
        const type = run === undefined ? 'no-run' : hasEnded(run) ? run.phase : 'timeout';
        if (JSON.stringify(ending) !== JSON.stringify({ type, result: run?.result }))
          yield `${pipeline} ${key} is ${JSON.stringify(run)}, and its result is ${JSON.stringify(ending)}`;
      }
    }
  },

  *'a schedule goes on'({ hasSchedule, surveys: [first], attempts, troubles }) {
    if (!hasSchedule || first === undefined) return;
    const calm = Math.max(0, ...troubles.map(({ ended }) => ended).filter((ended) => ended < first.began));
    if (!attempts.some(({ pipeline, began }) => pipeline === 'tick' && began > calm))
      yield `no job has begun since ${calm.toFixed(1)} ms`;
  },
};
