/**
 * Whether today's code still fits a run (E332).
 *
 * Each commit stores the last outcome that `run` has consumed, and a record for each request up to then. So the same code, replayed
 * up to there, asks for exactly those records. Beyond that point any code fits, which lets a deploy change a run's future.
 *
 * A step that threw in every attempt has had no effect. So a retry with a version may put it back into the run's future. Its record
 * stays pending, with its id and its checkpoint, until the code asks for it again.
 */

import { labelOf } from '../../runs/run-state.ts';
import type { StoredStep } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import { type Expectation, setConsumed } from '../stored/transitions.ts';
import type { Misfit, Replay, Request } from './replay.ts';

/** Call it after recording requests. It also notes where a full commit has postponed records, so that a replay does not expect them. */
export function noteConsumed({ run, settledUpTo: upTo, unrecorded: [putOff] }: Replay): void {
  setConsumed(run.head, { upTo, putOffAfter: putOff?.askedAfter });
}

/** Whether the run began with a later version than this code has. */
export function isNewer({ run, services }: Pick<Replay, 'run' | 'services'>): boolean {
  return (run.head.version ?? 0) > services.workflow.version;
}

/** Replays the consumed outcomes. @returns why the code does not fit, or null */
export async function misfitOf(replay: Replay): Promise<Misfit | null> {
  const { version = 0, consumed } = replay.run.head;
  const { version: deployed } = replay.services.workflow;
  if (isNewer(replay)) {
    const found = `the run has version ${version}, and the code has ${deployed}`;
    return { text: `${found}: deploy version ${version} or later` };
  }
  if (consumed === undefined) return null;
  await replay.settleAll(consumed.upTo);
  const differences = differencesOf(replay, replay.run.head);
  if (differences.length === 0) return null;
  const found = `the code ${differences.join(', and ')}`;
  const putBack = withThrownStepsPutBack(replay.run);
  if (putBack !== undefined && differencesOf(replay, putBack).length === 0) {
    const advice = `The run has not passed the step that threw, so retry it with version ${deployed}`;
    return { text: `${found}. ${advice}`, retryVersion: deployed };
  }
  const keep = `keep the old path for version ${version}`;
  if (version === deployed) return { text: `${found}: raise its version, and ${keep}` };
  const advice = `If the run began on the new path before the version was raised, retry it with version ${deployed}`;
  return { text: `${found}: ${keep}. ${advice}`, retryVersion: deployed };
}

/** Lets the code differ from the point at which the run asked for a step that threw. Undefined if it has no such step. */
export function withThrownStepsPutBack({ head, phase, steps }: Run): Expectation | undefined {
  const { consumed, retries = 0 } = head;
  const records = [...steps.values()];
  const first = records.find(hasOnlyThrown);
  if (phase !== 'advancing' || consumed === undefined || first === undefined) return undefined;
  const outcomesBefore = records.filter(
    (one) => one.kind !== 'emit' && one.status !== 'pending' && one.order < first.number,
  );
  const askedAfter = outcomesBefore.reduce((last, { order }) => Math.max(last, order), 0);
  const putOffAfter = Math.min(askedAfter, consumed.putOffAfter ?? Infinity);
  return { consumed: { ...consumed, putOffAfter }, putBackIn: retries };
}

/** After a timeout or a crash, a step may have had its effect. The code must then still reach its undo. */
function hasOnlyThrown({ kind, status, heldIn, task, isUncertain, hasLost }: StoredStep): boolean {
  if (kind !== undefined || heldIn === undefined) return false;
  if (isUncertain || hasLost || task !== undefined) return false;
  return status === 'pending' || status === 'abandoned';
}

function differencesOf(replay: Replay, { consumed, putBackIn }: Expectation): string[] {
  const found = [addedRequest(replay, consumed?.putOffAfter), droppedRecord(replay, putBackIn)];
  return found.filter((text) => text !== undefined);
}

function addedRequest({ unrecorded }: Replay, putOffAfter = Infinity): string | undefined {
  // A run that is ending has abandoned what it was waiting for, and the same code still asks for that.
  const isAbandoned = ({ record }: Request) => record?.status === 'abandoned' && !record.hasLost;
  const added = [...unrecorded].find((one) => one.askedAfter < putOffAfter && !isAbandoned(one));
  return added && `asks for ${labelOf(added)} at a point that the run has passed`;
}

function droppedRecord({ run, requests }: Replay, putBackIn = -1): string | undefined {
  for (const [id, record] of run.steps) {
    // A task may read entries that are newer than its state.
    const isKnown = record.number <= run.head.order;
    if (!isKnown || requests.has(id) || record.number <= (run.head.uncheckedUpTo ?? 0)) continue;
    const isPutBack = hasOnlyThrown(record) && (record.heldIn ?? 0) <= putBackIn;
    if (!isPutBack) return `does not ask for ${labelOf(record)}`;
  }
  return undefined;
}
