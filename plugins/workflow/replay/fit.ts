/**
 * Whether today's code still fits a run with a `version` (E332).
 *
 * Each commit stores the last outcome that `run` has consumed, and a record for each request up to then. So the same code, replayed
 * up to there, asks for exactly those records. Beyond that point any code fits, which lets a deploy change a run's future.
 */

import { labelOf } from '../../runs/run-state.ts';
import { setConsumed } from '../stored/transitions.ts';
import type { Misfit, Replay, Request } from './replay.ts';

/** Call it after recording requests. It also notes where a full commit has postponed records, so that a replay does not expect them. */
export function noteConsumed({ run, settledUpTo: upTo, unrecorded: [putOff] }: Replay): void {
  if (run.rules.checksCode) setConsumed(run.head, { upTo, putOffAfter: putOff?.askedAfter });
}

/** Whether the run began with a later version than this code has. */
export function isNewer({ run, services }: Pick<Replay, 'run' | 'services'>): boolean {
  return (run.head.version ?? 0) > (services.workflow.version ?? 0);
}

/** Replays the consumed outcomes. @returns why the code does not fit, or null */
export async function misfitOf(replay: Replay): Promise<Misfit | null> {
  const { version = 0, consumed } = replay.run.head;
  const { version: deployed = 0 } = replay.services.workflow;
  if (isNewer(replay)) {
    const found = `the run has version ${version}, and the code has ${deployed || 'none'}`;
    return { text: `${found}: deploy version ${version} or later` };
  }
  if (consumed === undefined) return null;
  await replay.settleAll({ upTo: consumed.upTo });
  const differences = [addedRequest(replay, consumed.putOffAfter), droppedRecord(replay)].filter(Boolean);
  if (differences.length === 0) return null;
  const found = `the code ${differences.join(', and ')}`;
  const keep = `keep the old path for version ${version}`;
  if (version === deployed) return { text: `${found}: raise its version, and ${keep}` };
  const advice = `If the run began on the new path before the version was raised, retry it with version ${deployed}`;
  return { text: `${found}: ${keep}. ${advice}`, retryVersion: deployed };
}

function addedRequest({ unrecorded }: Replay, putOffAfter = Infinity): string | undefined {
  // A run that is ending has abandoned what it was waiting for, and the same code still asks for that.
  const isAbandoned = ({ record }: Request) => record?.status === 'abandoned' && !record.hasLost;
  const added = [...unrecorded].find((one) => one.askedAfter < putOffAfter && !isAbandoned(one));
  return added && `asks for ${labelOf(added)} at a point that the run has passed`;
}

function droppedRecord({ run, requests }: Replay): string | undefined {
  for (const [id, record] of run.steps) {
    // A task may read entries that are newer than its state.
    const isKnown = record.number <= run.head.order;
    if (isKnown && !requests.has(id)) return `does not ask for ${labelOf(record)}`;
  }
  return undefined;
}
