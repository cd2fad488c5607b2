/** Runs the merge of a stream, and hands its batches to the steps. It takes the place of a generator, and yields nothing. */

import type { InputPosition } from '../../../core/events/groups/merge-position.ts';
import { inputsOf } from '../../../core/events/plan/config-shape.ts';
import { timeOfRound } from '../../../core/events/reprocess/round.ts';
import type { MergeRequest } from '../../../core/hooks/merge-access.ts';
import type { Generator } from '../../../core/hooks/steps.ts';
import { invariant } from '../../../core/kit/assert.ts';
import { withAnySignal } from '../../kit/shared-abort.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import type { GeneratorLease } from '../../pipelines/base/config/sharing.ts';
import type { Feeders } from '../feeders/feeders.ts';
import type { Merges } from '../feeders/merges.ts';
import { ExpiringInputs } from './expiring-inputs.ts';
import { findFirstPosition } from './first-position.ts';
import type { InputReader, Reading } from './input-reader.ts';
import type { InputsTopic } from './inputs-topic.ts';
import { type CopyServices, drainCopy, withCopy } from './old-merged-topic.ts';
import { type FoundPosition, hasPosition, readCheckpointOf } from './stored-position.ts';

/** A start does not wait longer for the brokers, or for the read of a large state. */
const START_WAITS_MS = 2000;
/** How often a held stream looks whether a seek has given it a position. */
const LOOK_MS = 500;

interface Feed {
  readonly config: PipelineConfig;
  readonly request: MergeRequest;
  readonly topic: InputsTopic;
  readonly lease: GeneratorLease | null;
  /** Whether it has a step with state, or a `keep`. */
  readonly storesState: boolean;
  /** See `StepContext`. */
  readonly round: string | undefined;
}

interface FeedServices extends CopyServices {
  readonly merges: () => Merges;
  readonly feeders: () => Feeders;
}

/** @throws FencedError if another process has taken the inputs */
export async function* feedSteps(feed: Feed, services: FeedServices): Generator {
  const { config, topic, lease } = feed;
  const { signal: stopping } = feed.request;
  const { reader } = topic.inputs;
  invariant(reader !== null, 'E612: a stream joins its inputs before its merge starts', { topic: topic.name });
  const unread = () => services.merges().lag(config, services.closing);
  const first = await firstPosition(feed, reader, services);
  for (;;) {
    const reading = await reader.begin({
      lease,
      begin: (found) => (hasPosition(found) ? withCopy(found, topic.name) : startingAt(first, found)),
      unread,
      signal: stopping,
    });
    watchRetention(reading, config, services);
    await withAnySignal([stopping, reading.signal], async (signal) => {
      await drainCopy(reading, config, { ...services, closing: signal });
      await handOver(reading, { ...feed, request: { ...feed.request, signal } }, services);
    }).catch((error: unknown) => {
      if (!reading.isReplaced) throw error;
    });
  }
}

/** Empty if the ensemble has a position. It waits while the stream is held. */
async function firstPosition(
  feed: Feed,
  reader: InputReader,
  services: FeedServices,
): Promise<readonly InputPosition[]> {
  const { config, storesState, topic, request } = feed;
  const { place } = topic.inputs;
  const { topics } = services.feeders().host.services;
  const { clock, log } = services.seams;
  const inputs = inputsOf(config).flatMap((name) => (topics.get(name)?.broker?.listing ? topics.named(name) : []));
  if (inputs.length === 0 || hasPosition(await readCheckpointOf(place, request.signal))) return [];
  const { merged, isInherited, inDoubt } = await withAnySignal([request.signal], (signal, end) => {
    clock.wait(START_WAITS_MS, signal).then(
      () => reader.beginLater(),
      () => {}, // in time
    );
    return findFirstPosition({ group: config.storedName, storesState, inputs, place, signal }).finally(() => end(null));
  });
  if (inDoubt.length > 0) return await untilPlaced(feed, reader, { inDoubt, services });
  if (isInherited)
    log.warn(
      'an app with another ensemble has read its inputs, and this one continues with its events and state. That is right after a move to a new ensemble. Otherwise stop this app, and give each app its own prefix in the options of the kafka propagator',
    );
  return merged;
}

/** Holds the stream until a seek stores a position. A reprocess ends this generator. */
async function untilPlaced(
  { config, topic, request: { signal } }: Feed,
  reader: InputReader,
  { inDoubt, services: { seams } }: { readonly inDoubt: readonly string[]; readonly services: FeedServices },
): Promise<readonly InputPosition[]> {
  const lost = `it has state, but neither the ensemble nor Kafka knows how far it has read ${inDoubt.join(' and ')}, so events could count twice`;
  const seek = `threadkeeper events seek ${config.storedName} ${topic.name} --to end`;
  const waysOut = `To compute everything again, run "threadkeeper events reprocess ${config.name}". To keep the state and skip all stored events, run "${seek}", or seek with --keep-state to the time at which the old app has stopped`;
  reader.inputs.heldBecause = `${lost}. ${waysOut}`;
  seams.log.warn(`the pipeline is blocked: ${reader.inputs.heldBecause}`);
  reader.beginLater();
  try {
    while (!hasPosition(await readCheckpointOf(topic.inputs.place, signal))) await seams.clock.wait(LOOK_MS, signal);
    return [];
  } finally {
    reader.inputs.heldBecause = null;
  }
}

/** The numbers of its events continue after those that the state may have stored. */
function startingAt(merged: readonly InputPosition[], { seen }: FoundPosition): FoundPosition {
  return { merged, seen, count: merged.flatMap(({ offsets }) => offsets).reduce((sum, offset) => sum + offset, 0) };
}

function watchRetention(reading: Reading, config: PipelineConfig, { feeders, seams }: FeedServices): void {
  const { host, waits } = feeders();
  const { topics, notices } = host.services;
  const inputs = inputsOf(config).flatMap((name) => (topics.get(name)?.broker ? topics.named(name) : []));
  const mayLag = (): boolean => {
    const pipeline = host.byName.get(config.name);
    return pipeline?.state !== 'running' || reading.ledger.open > 0 || waits.longWaitOf(pipeline) !== null;
  };
  if (inputs.length > 0)
    notices.until(reading.signal)(
      new ExpiringInputs({ pipeline: config.name, reading, inputs, mayLag, clock: seams.clock }),
    );
}

/** Returns if the reading has to begin again. */
async function handOver(reading: Reading, { config, request, topic, round }: Feed, services: FeedServices) {
  const { seams, merges, feeders } = services;
  const replay = round !== undefined && { replaysUntilMs: timeOfRound(round) };
  const inputs = request.inputs.map((input) => ({ ...input, ...replay, takesBytes: true }));
  const options = { seams, topic, eventsMax: topic.batchMax, taker: reading };
  const batches = merges().batches(config, { ...request, inputs, checkpoint: reading.ledger.read }, options);
  for await (const { events, checkpoint } of batches) {
    // A move has translated only what was settled, so the merge would bring the other events again.
    if (reading.ledger.isOutdatedBy(checkpoint)) return;
    await feeders().host.byName.get(config.name)?.stages.sink?.loop?.runner.gaps?.remember();
    reading.add(events, checkpoint);
    if (events.length === 0) continue;
    feeders().host.byName.get(config.name)?.stages.source?.source.onHandedOver(events.length);
    // Only the hold listens here, and it needs no more than the news.
    for (const listener of topic.listeners) listener([]);
  }
}
