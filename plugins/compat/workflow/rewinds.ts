/**
 * Up to 0.1, a retry rewound a failed run without a `version`: its failed and undone steps ran again. Nothing asks for a rewind any
 * more, but one that 0.1 has accepted is finished here.
 */

import { idOf, ON_FAILURE } from '../../runs/run-state.ts';
import { sizeOf } from '../../runs/values.ts';
import type { RunHead } from '../../workflow/stored/head.ts';
import { byOrder, type StoredStep } from '../../workflow/stored/records.ts';
import type { Run } from '../../workflow/stored/run.ts';
import { addBytes, countRetry, withdrawEnding } from '../../workflow/stored/transitions.ts';
import { oldFieldsOf } from '../runs/old-records.ts';

interface OldHead extends RunHead {
  /** `requested`: it is rewound after its undo. `resetting`: the rewind has steps left to reset. */
  retry?: 'requested' | 'resetting' | undefined;
}

/** For a cancel. @returns whether the run was to be rewound after its undo */
export function withdrawRewind(head: OldHead): boolean {
  if (head.retry !== 'requested') return false;
  head.retry = undefined;
  return true;
}

/** Call it when a run is about to end. @returns whether it is rewound instead */
export function beginRewind(run: Run): boolean {
  const head: OldHead = run.head;
  if (head.undoing === undefined || head.retry !== 'requested') return false;
  head.retry = 'resetting';
  withdrawEnding(head);
  countRetry(head);
  const onFailure = run.steps.get(idOf(ON_FAILURE));
  if (onFailure !== undefined) run.remove(onFailure);
  // If `run` throws after its last result again, no deploy is at fault.
  const ended = [...run.steps.values()].filter(({ kind, status }) => kind !== 'emit' && status !== 'abandoned');
  const last = ended.sort(byOrder).at(-1);
  if (last !== undefined) run.save(last, { isNew: true });
  return true;
}

/** @returns false if the commit is full while a rewind has steps left to reset */
export function passRewind(run: Run): boolean {
  const head: OldHead = run.head;
  if (head.retry !== 'resetting') return true;
  const kept = keptFailures(run);
  for (const record of run.steps.values()) {
    const keepsResult = record.status === 'done' && record.undo === undefined;
    if (keepsResult || record.isReset || kept.has(record)) continue;
    if (run.isFull) return false;
    addBytes(head, -sizeOf(record.result));
    run.save(reset(record));
  }
  head.retry = undefined;
  return true;
}

/**
 * The caught failures that may have made a round of a loop skip a step. Reused names are matched by their count, so that step would
 * now get the result of a later round, which would then run twice.
 */
function keptFailures(run: Run): ReadonlySet<StoredStep> {
  const kept = new Set<StoredStep>();
  let lowestNth = Infinity;
  for (const record of [...run.steps.values()].sort((a, b) => b.number - a.number)) {
    const { nth = 1 } = record;
    const before = lowestNth < nth ? run.steps.get(idOf({ ...record, nth: nth - 1 })) : undefined;
    if (before?.status === 'failed') kept.add(before);
    lowestNth = Math.min(lowestNth, nth);
  }
  return kept;
}

function reset(record: StoredStep): StoredStep {
  const { kind, name, nth, number, order, startedAtMs, status, hasLost } = record;
  const keepsOrder = (status === 'done' && !hasLost) || undefined;
  return {
    kind,
    name,
    nth,
    number,
    order,
    startedAtMs,
    status: 'abandoned',
    isReset: true,
    keepsOrder,
    hasLost,
    wasUndone: (kind === 'call' && status === 'done') || record.wasUndone,
    ...identityAfter(record),
  };
}

/** What was undone or cancelled needs a new idempotency key. */
function identityAfter(step: StoredStep): Partial<StoredStep> {
  const { kind, undo, isCancelled, round, repeat = 0, checkpoint } = step;
  if (undo !== undefined || isCancelled) return { round: (round ?? 0) + 1 };
  return kind === 'call' ? { round, repeat: repeat + 1 } : { round, ...oldFieldsOf(step), checkpoint };
}
