/**
 * Holds a pipeline on Kafka that has state and no position (E676). That happens on a new ensemble, once Kafka has let the group's offsets
 * expire, or if the old app was killed, so that they lag. It would count events that its state already has.
 *
 * It stays out of its group meanwhile, because Kafka's tools reset only the offsets of an empty one. A stream that merges has the same
 * rule in streams/inputs/first-position.ts.
 */

import { removalFor } from '../../../core/events/reprocess/discarded-records.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { updateJson, type Znodes } from '../../events/shared/znodes.ts';
import { retry } from '../../kit/retry.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import { takeTurn } from '../../kit/take-turn.ts';
import type { PipelineConfig } from '../base/config/pipeline-config.ts';
import type { CompleteSubscription } from '../base/plugins/complete-propagator.ts';
import type { Topic } from '../base/topics/topic.ts';

/** How often a held pipeline looks whether it has got a position. */
const LOOK_MS = 2000;

export interface PositionCheck {
  readonly config: PipelineConfig;
  readonly topic: Topic;
  /** Null if it does not exist. */
  readonly findState: () => Promise<Topic | null>;
  readonly znodes: Znodes;
  readonly seams: Seams;
}

/** Call it in the turn in which the subscription was created. */
export function heldWithoutPosition(subscription: CompleteSubscription, check: PositionCheck): CompleteSubscription {
  const closing = sharedAbort();
  let reason: string | null = null;
  const { promise: held, resolve: onHeld } = Promise.withResolvers<void>();
  const hold = (why: string): void => {
    if (reason === null) check.seams.log.warn(`the pipeline is blocked: ${why}`);
    reason = why;
    onHeld();
  };
  const options = { time: check.seams, signal: closing.signal, passes: () => true };
  const placed = retry(() => untilPlaced(check, hold, closing.signal), options).finally(() => (reason = null));
  subscription.handovers?.holdBack?.(placed.catch(() => {})); // closed
  return {
    ...subscription,
    heldBecause: () => reason,
    // A start does not wait for a person.
    joined: () => Promise.race([subscription.joined(), held.then(() => (reason ? undefined : subscription.joined()))]),
    close() {
      // The member first, or it would join.
      const closed = subscription.close();
      closing.abort(new Error('the pipeline was closed'));
      return closed;
    },
  };
}

/** The znode tells a later start that this ensemble has had a position. The state may outlive that, if the pipeline gets another topic. */
async function untilPlaced(check: PositionCheck, hold: (why: string) => void, signal: AbortSignal): Promise<void> {
  const { config, znodes, seams } = check;
  const path = `/threadkeeper/pipelines/${config.storedName}/had-position`;
  if ((await znodes.read(path)) !== null) return;
  const isPlaced = async () => (await znodes.read(path)) !== null || (await hasOffsets(check, signal));
  // Another process may begin and store state while we look, so the position is looked at last.
  if (!(await hasOffsets(check, signal)) && (await hasEvents(check, signal)) && (await hasState(check, signal))) {
    for (; !(await isPlaced()); await seams.clock.wait(LOOK_MS, signal)) hold(reasonOf(check));
  }
  await updateJson({ znodes, path, time: seams, signal }, () => true);
}

async function hasOffsets({ config, topic }: PositionCheck, signal: AbortSignal): Promise<boolean> {
  const { rewind, external } = topic.propagator;
  if ((await rewind?.offsetsOf?.(config.storedName, signal))?.length) return true;
  const address = external?.listing?.address();
  if (address == null) return true;
  const listed = (await external?.listing?.offsetsOf(config.storedName, address, signal)) ?? [];
  return listed.length > 0 && !listed.some(({ mayLag }) => mayLag);
}

async function hasEvents({ topic }: PositionCheck, signal: AbortSignal): Promise<boolean> {
  const { bounds, rewind } = topic.propagator;
  const [extent, starts = []] = await Promise.all([bounds?.extent(signal), rewind?.offsetsAt('start', signal)]);
  return extent?.ends.some((end, partition) => end > (starts[partition] ?? 0)) === true;
}

async function hasState({ findState, seams }: PositionCheck, signal: AbortSignal): Promise<boolean> {
  for await (const events of (await findState())?.propagator.scan(signal) ?? []) {
    if (events.some((event) => event.data !== undefined && removalFor(event.partitionkey ?? '') !== null)) return true;
    await takeTurn(seams.clock);
  }
  return false;
}

function reasonOf({ config, topic }: PositionCheck): string {
  const lost = `it has state, but neither the ensemble nor Kafka knows how far it has read ${topic.name}, so events could count twice`;
  const there = topic.broker?.listing?.address()?.name ?? topic.name;
  const group = there.slice(0, -topic.name.length) + config.storedName;
  const reset = `kafka-consumer-groups.sh --group ${group} --topic ${there} --reset-offsets --to-latest --execute`;
  return `${lost}. To compute everything again, run "threadkeeper events reprocess ${config.name}". To keep the state and skip all stored events, run "${reset}", or use --to-datetime with the time at which the old app has stopped`;
}
