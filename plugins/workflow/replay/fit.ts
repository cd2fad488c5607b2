/**
 * Whether today's code still fits a run with a `version` (E332).
 *
 * Each commit stores the last outcome that `run` has consumed, and a record for each request up to then. So the same code, replayed
 * up to there, asks for exactly those records. Beyond that point any code fits, which lets a deploy change a run's future.
 */

import { labelOf } from '../../runs/run-state.ts';
import type { Replay, Request } from './replay.ts';

/** Call it after recording requests. It also notes where a full commit has postponed records, so that a replay does not expect them. */
export function noteConsumed({ run, settledUpTo: upTo, unrecorded: [putOff] }: Replay): void {
  if (run.rules.checksCode) run.head.consumed = { upTo, putOffAfter: putOff?.askedAfter };
}

/** Whether the run began with a later version than this code has. */
export function isNewer({ run, services }: Pick<Replay, 'run' | 'services'>): boolean {
  return (run.head.version ?? 0) > (services.workflow.version ?? 0);
}

/** Replays the consumed outcomes. @returns why the code does not fit, or null */
export async function misfitOf(replay: Replay): Promise<string | null> {
  const { version = 0, consumed, order } = replay.run.head;
  const { version: deployed = 0 } = replay.services.workflow;
  if (isNewer(replay))
    return `the run has version ${version}, and the code has ${deployed || 'none'}: deploy version ${version} or later`;
  if (consumed === undefined) return null;
  const { upTo, putOffAfter = Infinity } = consumed;
  while (await replay.settleNext({ upTo }));
  // A run that is ending has abandoned what it was waiting for, and the same code still asks for that.
  const isAbandoned = ({ record }: Request) => record?.status === 'abandoned' && !record.hasLost;
  const added = [...replay.unrecorded].find((one) => one.askedAfter < putOffAfter && !isAbandoned(one));
  // A task may read entries that are newer than its state.
  const [, dropped] =
    [...replay.run.steps].find(([id, { number }]) => number <= order && !replay.requests.has(id)) ?? [];
  const found = [
    added && `asks for ${labelOf(added)} at a point that the run has passed`,
    dropped && `does not ask for ${labelOf(dropped)}`,
  ].filter(Boolean);
  if (found.length === 0) return null;
  const keep = `keep the old path for version ${version}`;
  const fix =
    version === deployed
      ? `raise its version, and ${keep}`
      : `${keep}. If the run began on the new path before the version was raised, retry it with version ${deployed}`;
  return `the code ${found.join(', and ')}: ${fix}`;
}
