/** What the operators of a pipeline need to know about time after a reprocess. */

import { upstreamOf } from '../../../core/events/plan/upstream.ts';
import { timeOfRound } from '../../../core/events/reprocess/round.ts';
import type { Feeders } from '../../streams/feeders/feeders.ts';
import type { Merges } from '../../streams/feeders/merges.ts';
import { ReplayClock } from '../../streams/operators/replay-clock.ts';
import type { PipelineConfig } from '../base/config/pipeline-config.ts';
import type { Topics } from '../base/topics/topics.ts';
import type { Rounds } from './rounds.ts';

interface RoundServices {
  readonly rounds: Rounds;
  readonly topics: Topics;
  readonly feeders: () => Feeders;
  readonly merges: () => Merges;
  readonly draining: AbortSignal;
}

/** Null before the pipeline's first reprocess. */
export function replayClockOf(config: PipelineConfig, services: RoundServices): ReplayClock | null {
  const { storedName, topic } = config;
  const round = services.rounds.of(storedName);
  if (round === undefined) return null;
  const upstream = () => upstreamOf(services.feeders().all(), [topic]);
  let merging: Promise<unknown> | undefined;
  let isMerged = false;
  return new ReplayClock({
    roundMs: timeOfRound(round),
    rewind: services.topics.named(topic).propagator.rewind,
    isFedFromOutside: () =>
      upstream().every(({ kind, pipeline }) => kind === 'merge' && pipeline.storedName === storedName),
    isMerged() {
      if (isMerged || upstream().length === 0) return true;
      merging ??= services
        .merges()
        .untilMerged(config, { onWait: () => {}, signal: services.draining })
        .then(
          () => (isMerged = true),
          () => (merging = undefined), // the next tick asks again
        );
      return false;
    },
  });
}
