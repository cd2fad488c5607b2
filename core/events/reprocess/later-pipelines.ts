/**
 * Decides which pipelines a reprocess with `downstream` takes along, and what they read.
 *
 * It takes each pipeline with state that the results reach, and those on the way there, because their backlogs hold old results.
 *
 * | an input of such a pipeline | is |
 * |---|---|
 * | written only by pipelines of the reprocess | skipped, because they write it again |
 * | written by none of them | read again |
 * | written by them and by something else | refused: skipping would lose events, and reading would count the old results |
 */

import { type Feeder, upstreamOf } from '../plan/upstream.ts';

/** One half of a pipeline, by the name that the configuration gives it. */
export interface Stage extends Feeder<string> {
  readonly hasState: boolean;
  /** Those of `writes` that only stored events show. Such an event may also have come through later pipelines. */
  readonly traced: readonly string[];
}

export interface LaterPipelines {
  /** Each comes after those that feed it. */
  readonly names: readonly string[];
  readonly skips: readonly string[];
  readonly rereads: readonly string[];
}

/**
 * @param starts  the topics that `first` reads again
 * @throws RangeError with the reason for a refusal
 */
export function laterPipelines(all: readonly Stage[], first: string, starts: readonly string[]): LaterPipelines {
  const names = namesAfter(all, first);
  const members = all.filter(
    ({ kind, pipeline }) => kind !== 'source' && (pipeline === first || names.includes(pipeline)),
  );
  const isRewritten = (topic: string): boolean => members.some(({ writes }) => writes.includes(topic));
  const later = members.filter(({ pipeline }) => pipeline !== first);
  for (const { pipeline, reads, writes } of later) {
    const refusal = (why: string) =>
      new RangeError(`pipeline ${pipeline} cannot be computed again with ${first}: ${why}`);
    const loop = [...reads, ...writes].find((topic) => starts.includes(topic) && isRewritten(topic));
    if (loop !== undefined) throw refusal(`topic ${loop} has both the events of ${first} and its results`);
    for (const topic of reads.filter(isRewritten)) {
      const other = otherWriterOf(topic, all, members);
      if (other !== undefined)
        throw refusal(
          `${other.kind === 'source' ? 'the generator of' : 'pipeline'} ${other.pipeline} also writes to topic ${topic}, and would not repeat that. Give each writer its own topic, and merge those`,
        );
    }
  }
  const inputs = [...new Set(later.flatMap(({ reads }) => reads))];
  return { names, skips: inputs.filter(isRewritten), rereads: inputs.filter((topic) => !isRewritten(topic)) };
}

function namesAfter(all: readonly Stage[], first: string): readonly string[] {
  const reached = new Set(all.filter(({ kind, pipeline }) => kind !== 'source' && pipeline === first));
  for (const { writes } of reached) {
    for (const next of all) if (next.reads.some((topic) => writes.includes(topic))) reached.add(next);
  }
  const later = [...reached].filter(({ pipeline }) => pipeline !== first);
  const needed = later.filter(({ hasState }) => hasState).flatMap((one) => [...upstreamOf(later, one.reads), one]);
  return [...new Set(needed.map(({ pipeline }) => pipeline))];
}

function otherWriterOf(topic: string, all: readonly Stage[], members: readonly Stage[]): Stage | undefined {
  const inputs = members.flatMap(({ reads, writes }) => (writes.includes(topic) ? reads : []));
  const before: readonly Feeder<string>[] = upstreamOf(all, inputs);
  const isPassedOn = (stage: Stage): boolean => stage.traced.includes(topic) && before.includes(stage);
  return all.find((stage) => stage.writes.includes(topic) && !members.includes(stage) && !isPassedOn(stage));
}
