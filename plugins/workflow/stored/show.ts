/** Shows a run's head and entries as one `WorkflowRun`. Of a large run, it leaves out the oldest steps and the newest events. */

import type { Entry, ViewedKey } from '../../../core/hooks/index.ts';
import { parentOf } from '../../runs/ids.ts';
import { refusalText, showsRefusal } from '../../runs/refused-start.ts';
import type { Attempts, EarlyEvent, StepRecord } from '../../runs/run-state.ts';
import type { RunHead } from './head.ts';
import { byOrder, isHeld, isLeftover, type StoredStart, type StoredStep, taskNameOf } from './records.ts';
import type { Run } from './run.ts';

/** How many characters are shown. Any run that fits into one state is shown whole. */
const SHOWN_MAX = { all: 256 * 1024, early: 64 * 1024 } as const;
const PAGE_MAX = 16;
const HEAD = [
  'workflow',
  'status',
  'id',
  'startedAtMs',
  'endedAtMs',
  'callers',
  'undoing',
  'error',
  'dueAtMs',
  'version',
  'round',
] as const;
const ATTEMPTS = ['status', 'attempts', 'error', 'stack', 'dueAtMs', 'unavailableSinceMs', 'endedAtMs'] as const;
const STEP = [
  'kind',
  'name',
  'nth',
  'startedAtMs',
  ...ATTEMPTS,
  'match',
  'result',
  'code',
  'cause',
  'isUncertain',
  'hasUndo',
  'hasLost',
  'child',
] as const;

export function showRun(head: RunHead, key: ViewedKey) {
  const { entries } = key;
  const { stepCount = 0, earlyCount = 0 } = head;
  const early = fitting(head, key, 'early/', SHOWN_MAX.early, shownEvent).map(shownEvent);
  const earlyLeftOut = earlyCount - early.length || undefined;
  if (showsRefusal(head)) return { ...shownRefusal(head), early, earlyLeftOut };
  const shown = entries.get<Run['result']>('shown')?.value;
  const event = entries.get<StoredStart>('start')?.event;
  const result = head.status === 'done' ? entries.get<Run['result']>('result')?.value : undefined;
  const room = Math.max(SHOWN_MAX.all - JSON.stringify([event, result, early, shown]).length, SHOWN_MAX.early);
  const steps = fitting<StoredStep>(head, key, 'step/', room, shownStep)
    .sort(byOrder)
    .map((step) => (isHeld(head, step) ? { ...shownStep(step), isHeld: true } : withAttempts(step, key)));
  return {
    ...pick(head, HEAD),
    ...shownStatus(head),
    parent: parentOf(event),
    shown,
    event,
    steps,
    early,
    result,
    stepsLeftOut: stepCount - steps.length || undefined,
    earlyLeftOut,
  };
}

function shownStatus({ status, error, stack, held }: RunHead) {
  if (held) return { status: 'held', error: [error, held.error].filter(Boolean).join('; then '), stack: held.stack };
  return { status, error, stack };
}

function shownRefusal(head: RunHead) {
  return {
    ...pick(head, ['workflow', 'version']),
    status: 'failed',
    error: refusalText(head.deadStart),
    callers: [],
    steps: [],
    startedAtMs: head.refusedAtMs,
    endedAtMs: head.refusedAtMs,
  };
}

/** The newest steps or the oldest events. Pages begin small, because one entry may have megabytes. */
function fitting<Value>(
  head: RunHead,
  { entries }: ViewedKey,
  prefix: string,
  chars: number,
  shown: (value: Value) => unknown,
): Value[] {
  const found: Value[] = [];
  let after: string | undefined;
  let left = chars;
  for (let limit = 1; ; limit = Math.min(2 * limit, PAGE_MAX)) {
    const page: Entry<Value>[] = entries.list<Value>({ prefix, after, limit, reverse: prefix === 'step/' });
    for (const { name, value } of page) {
      after = name;
      if (isLeftover(head, name) && prefix === 'step/') return found;
      if (isLeftover(head, name)) continue;
      left -= JSON.stringify(shown(value)).length + 1;
      if (left < 0) return found;
      found.push(value);
    }
    if (page.length < limit) return found;
  }
}

export function shownEvent({ atMs, event }: EarlyEvent): EarlyEvent {
  return { atMs, event };
}

export function shownStep(step: StepRecord): StepRecord {
  return { ...pick(step, STEP), ...(step.undo && { undo: pick(step.undo, ATTEMPTS) }) };
}

/** Until its outcome, the attempts of a step are in its task. */
function withAttempts(step: StoredStep, key: ViewedKey): StepRecord {
  const shown = shownStep(step);
  const task = (step.undo ?? step).task === undefined ? undefined : key.task(taskNameOf(step));
  if (task?.lastFailure === undefined) return shown;
  const target: Attempts = shown.undo ?? shown;
  const { attempt, lastFailure: error, dueAtMs, unavailableSinceMs } = task;
  Object.assign(target, { attempts: (target.attempts ?? 0) + attempt - 1, error, dueAtMs, unavailableSinceMs });
  return shown;
}

function pick<Whole, Name extends keyof Whole>(whole: Whole, names: readonly Name[]): Pick<Whole, Name> {
  const part = {} as Pick<Whole, Name>;
  for (const name of names) if (whole[name] !== undefined) part[name] = whole[name];
  return part;
}
