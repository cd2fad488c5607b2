/** Without a `version`, a failed run is undone, so a retry has to rewind it: failed and undone steps run again. */

import { oldFieldsOf } from '../../compat/runs/old-records.ts';
import { idOf, labelOf, ON_FAILURE } from '../../runs/run-state.ts';
import type { Warn } from '../../runs/scope.ts';
import { sizeOf } from '../../runs/values.ts';
import { byOrder, type StoredStep } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import { addBytes, endRewind, reopen } from '../stored/transitions.ts';

export function beginRewind(run: Run, warn: Warn): void {
  const onFailure = run.steps.get(idOf(ON_FAILURE));
  if (onFailure !== undefined) run.remove(onFailure);
  reopen(run.head);
  // If `run` throws after its last result again, the run fails again: no deploy is at fault.
  const ended = [...run.steps.values()].filter(({ kind, status }) => kind !== 'emit' && status !== 'abandoned');
  const last = ended.sort(byOrder).at(-1);
  if (last !== undefined) run.save(last, { isNew: true });
  const kept = keptFailures(run);
  const retried = ended.filter((record) => !kept.has(record));
  warnOfRepeats(run, retried, warn);
  warnOfKept(kept, warn);
  warnOfReusedName(run, retried, warn);
}

function warnOfKept(kept: ReadonlySet<StoredStep>, warn: Warn): void {
  const [first] = kept;
  if (first === undefined) return;
  const which = `${labelOf(first)} is not retried${kept.size > 1 ? `, nor are ${kept.size - 1} more` : ''}`;
  warn('kept failure', `${which}: its loop has continued, and reuses names. Put the item in each name`);
}

function warnOfReusedName(run: Run, records: readonly StoredStep[], warn: Warn): void {
  const failed = records.find(({ status }) => status === 'failed');
  if (failed === undefined) return;
  const reused = [...run.steps.values()].find(({ nth, number }) => nth && number > failed.order);
  if (reused === undefined) return;
  const risk = 'If run now takes another path, a round of its loop can get the results of another';
  const found = `${labelOf(failed)} is retried, and ${labelOf(reused)} after it reuses a name`;
  warn('reused name', `${found}. ${risk}: check its steps, and put the item in each name`);
}

function warnOfRepeats(run: Run, records: readonly StoredStep[], warn: Warn): void {
  const lastBegun = [...run.steps.values()].reduce((last, { number }) => Math.max(last, number), 0);
  const undone = records.find(({ undo }) => undo !== undefined);
  const caught = records.find(({ status, order }) => status === 'failed' && order < lastBegun);
  const repeated = [
    undone && `${labelOf(undone)}, which was undone`,
    caught && `${labelOf(caught)}, whose failure was caught`,
  ];
  if ((undone ?? caught) === undefined) return;
  const risk = 'Later steps without an undo keep their results: check them, and give the workflow a version';
  warn('repeats', `the retry repeats ${repeated.filter(Boolean).join(', and ')}. ${risk}`);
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

/** @returns false if the commit is full before all are reset */
export function resetSteps(run: Run): boolean {
  const kept = keptFailures(run);
  for (const record of run.steps.values()) {
    const keepsResult = record.status === 'done' && record.undo === undefined;
    if (keepsResult || record.isReset || kept.has(record)) continue;
    if (run.isFull) return false;
    addBytes(run.head, -sizeOf(record.result));
    run.save(reset(record));
  }
  endRewind(run.head);
  return true;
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
