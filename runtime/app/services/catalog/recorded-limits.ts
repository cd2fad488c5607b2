/**
 * Takes away the limits of topics that the configuration no longer has, at a start and after a reload. topic-limits.ts decides which.
 *
 * The record is written last, so the next start repeats what a crash or an outage of Kafka has prevented. A limit that stays does not
 * stop the start: the same limit was in force a moment ago.
 */

import {
  type Limits,
  limitsOf,
  limitsWhere,
  planLimits,
  type TopicLimits,
  unlimited,
} from '../../../../core/events/plan/topic-limits.ts';
import { jsonBytes, parseJsonZnode } from '../../../../core/events/topics/json-znode.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { isSameJson } from '../../../../core/kit/json-text.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { CheckedConfig } from '../../../pipelines/base/config/check-pipelines.ts';
import type { Sections } from '../../config/configuration.ts';
import { ConfigHistory } from '../../config/live/config-history.ts';
import { completeTopic } from '../../config/topics.ts';
import type { StoredTopics } from './stored-topics.ts';

const LIMITS_PATH = '/threadkeeper/config/limits';

interface Services {
  readonly znodes: EventZnodes;
  readonly topics: () => Promise<StoredTopics>;
  readonly seams: Seams;
}

export async function followLimits(checked: CheckedConfig, services: Services): Promise<void> {
  const { znodes } = services;
  const topics = checked.topics.map(({ name, use, propagator: { options }, purpose }) => ({
    topic: name,
    use,
    limits: purpose === 'events' ? limitsOf({ use, options }) : {},
  }));
  const { use = '', propagator } = checked.common ?? {};
  const common = { use, limits: limitsOf({ use, options: propagator?.options }) };
  const found = await znodes.read(LIMITS_PATH);
  const stored = parseRecord(found?.data);
  const { dropped, kept } = planLimits(stored ?? (await lastApplied(znodes, topics)), { topics, common });
  const record = [...kept];
  for (const one of dropped) if (!(await drop(one, checked, services))) record.push(one);
  if (isSameJson(record, stored ?? [])) return;
  const { version } = found ?? (await znodes.ensure(LIMITS_PATH));
  const outcome = await znodes.commit([
    { type: 'set', path: LIMITS_PATH, data: jsonBytes({ topics: record }), version },
  ]);
  if (outcome === 'conflict') await followLimits(checked, services);
}

/** @returns false if the topic may still have them */
async function drop(dropped: TopicLimits, checked: CheckedConfig, { topics, seams }: Services): Promise<boolean> {
  const { topic, use, limits } = dropped;
  const now = checked.topics.find(({ name }) => name === topic);
  const changesTo = (actual: Limits): Limits => {
    const ours = limitsWhere(limits, (name, value) => isSameLimit(actual[name], value));
    const changes = { ...unlimited({ use, limits: ours }) };
    if ('keepHandledMs' in ours) changes.keepHandledMs = now?.defaults?.keepHandledMs ?? null;
    if ('dedupeCount' in ours) changes.isDedupeCountSet = false;
    // Compaction has kept the brokers' default retention from applying.
    if (ours['cleanup.policy'] === 'compact') {
      const wanted = limitsOf({ use, options: now?.propagator.options });
      for (const name of ['retention.ms', 'retention.bytes'])
        if (!(name in actual)) changes[name] = wanted[name] ?? '-1';
    }
    return changes;
  };
  try {
    const changes = await (await topics()).changeLimits({ topic, propagator: use }, changesTo);
    const names = Object.keys(limits).filter((name) => name in changes);
    const values = names.map((name) => `${name} is now ${changes[name]}`).join(', ');
    if (names.length > 0) seams.log.info(`topic ${topic}: ${values}, because the configuration no longer sets it`);
    return true;
  } catch (error) {
    const what = `topic ${topic} still has the ${Object.keys(limits).join(' and ')} that the configuration no longer sets`;
    seams.log.warn(`${what}: ${messageOf(error)}. The next start tries again`);
    return false;
  }
}

/** Kafka may show `delete,compact` as `compact, delete`. */
function isSameLimit(actual: unknown, recorded: unknown): boolean {
  const wordsOf = (value: unknown): string => String(value).replaceAll(' ', '').split(',').sort().join();
  return wordsOf(actual) === wordsOf(recorded);
}

/** Null if the record is missing or was overwritten. */
function parseRecord(data: Uint8Array | undefined): readonly TopicLimits[] | null {
  try {
    const { topics } = parseJsonZnode(LIMITS_PATH, data ?? new Uint8Array());
    return (topics as readonly unknown[]).map((one) => {
      const { topic, use, limits } = propertiesOf(one);
      return { topic: String(topic), use: String(use), limits: propertiesOf(limits) };
    });
  } catch {
    return null;
  }
}

/** Until there is a record, the last applied configuration says which limits are ours. */
async function lastApplied(znodes: EventZnodes, wanted: readonly TopicLimits[]): Promise<readonly TopicLimits[]> {
  const applied = await new ConfigHistory(znodes).applied().catch(() => null);
  if (applied?.entry == null || applied.entry.isUntrusted) return [];
  const { propagator, topics, pipelines: byName } = propertiesOf(applied.entry.config);
  const pipelines = Object.values(propertiesOf(byName)).map(propertiesOf);
  // It was valid when it was stored. A step that is only a name has no options, and so no limits.
  const sections = { propagator, topics, pipelines } as Sections;
  const used = [...pipelines.flatMap(({ topic, to }) => [topic, to]), ...wanted.map(({ topic }) => topic)];
  return [...new Set([...Object.keys(propertiesOf(topics)), ...used])].flatMap((topic) => {
    if (typeof topic !== 'string') return [];
    const step = completeTopic(topic, sections, []).propagator;
    return { topic, use: step.use, limits: limitsOf(step) };
  });
}
