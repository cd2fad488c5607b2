/** Runs the merge of a definition, and hands its batches to the steps. It takes the place of a generator, and yields nothing. */

import { inputsOf } from '../../../../core/events/plan/config-shape.ts';
import { timeOfRound } from '../../../../core/events/reprocess/round.ts';
import type { MergeRequest } from '../../../../core/hooks/merge-access.ts';
import type { Generator } from '../../../../core/hooks/steps.ts';
import { invariant } from '../../../../core/kit/assert.ts';
import { type CopyServices, drainCopy, showCopies, withCopy } from '../../../compat/pipelines/merged-topic.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import type { PipelineConfig } from '../../base/config/pipeline-config.ts';
import type { GeneratorLease } from '../../base/config/sharing.ts';
import type { Feeders } from '../feeders/feeders.ts';
import type { Merges } from '../feeders/merges.ts';
import { ExpiringInputs } from './expiring-inputs.ts';
import type { Reading } from './input-reader.ts';
import type { InputsTopic } from './inputs-topic.ts';

interface Feed {
  readonly config: PipelineConfig;
  readonly request: MergeRequest;
  readonly topic: InputsTopic;
  readonly lease: GeneratorLease | null;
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
  invariant(reader !== null, 'E612: a definition joins its inputs before its merge starts', { topic: topic.name });
  const unread = () => services.merges().lag(config, services.closing);
  for (;;) {
    const reading = await reader.begin({
      lease,
      begin: (found) => withCopy(found, topic.name),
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
  const inputs = request.inputs.map((input) => ({ ...input, ...replay }));
  const options = { seams, topic, eventsMax: topic.batchMax, taker: reading };
  const batches = merges().batches(config, { ...request, inputs, checkpoint: reading.ledger.read }, options);
  for await (const { events, checkpoint } of batches) {
    // A move has translated only what was settled, so the merge would bring the other events again.
    if (reading.ledger.isOutdatedBy(checkpoint)) return;
    reading.add(events, checkpoint);
    if (events.length === 0) continue;
    const plain = events.map(({ stored }) => stored.event);
    feeders().host.byName.get(config.name)?.stages.source?.source.onHandedOver(plain);
    for (const listener of topic.listeners) listener(plain);
    showCopies(topic, events);
  }
}
