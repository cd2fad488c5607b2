/** Finds `log` topics with fewer partitions than a configuration names. A start fails on those, so `config lint` and guests check first. */

import type { NameProblem } from '../../../../core/events/plan/catalog.ts';
import { type FlowShape, fieldOf, neededTopics } from '../../../../core/events/plan/config-shape.ts';
import { TOPICS_PATH, topicPath } from '../../../../core/events/topics/names.ts';
import { isBeingDeleted, parseTopic } from '../../../../core/events/topics/topic-settings.ts';
import type { CatalogReader } from './catalog-znodes.ts';

export interface PartitionCount {
  readonly topic: string;
  readonly partitions: number;
}

export async function readPartitionCounts(znodes: CatalogReader): Promise<readonly PartitionCount[]> {
  const topics = await znodes.children(TOPICS_PATH);
  const found = await znodes.readMany(topics.map(topicPath));
  return topics.flatMap((topic, index) => {
    const [path, data] = [topicPath(topic), found[index]?.data];
    if (data === undefined || data.length === 0 || isBeingDeleted(path, data)) return [];
    return [{ topic, partitions: parseTopic(path, data).settings.partitions }];
  });
}

export function partitionProblems(config: FlowShape, counts: readonly PartitionCount[] = []): readonly NameProblem[] {
  const stored = new Map(counts.map(({ topic, partitions }) => [topic, partitions]));
  return neededTopics(config).flatMap(({ name, propagator, purpose }) => {
    if (propagator.use !== 'log' || purpose === 'letters') return [];
    const [has, wants] = [stored.get(name), fieldOf(propagator.options, 'partitions')];
    if (has === undefined || typeof wants !== 'number' || wants <= has) return [];
    const found = `${wants}. First run "threadkeeper events grow ${name} --partitions ${wants}" while the old configuration is running`;
    return [{ key: `topic ${name}: partitions`, expected: `${has}, as the topic has now`, found }];
  });
}
