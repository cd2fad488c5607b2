/**
 * Decides which limits of topics go when the configuration changes. A limit is an option that deletes or drops events.
 *
 * A topic stores its limits, but not where they came from. So we record the limits that the configuration sets. If the configuration
 * drops one, we remove it from the topic, unless a command or a Kafka client has changed its value since.
 */

import { deadLetterTopicOf } from '../topics/names.ts';
import { TOPIC_DEFAULTS } from '../topics/topic-settings.ts';
import { fieldOf, type StepShape } from './config-shape.ts';
import { isPlain, isSame } from './differences.ts';

/** By their names in a propagator: the options of `log`, or the `settings` of `kafka`. */
export type Limits = Readonly<Record<string, unknown>>;

export interface TopicLimits {
  readonly topic: string;
  readonly use: string;
  readonly limits: Limits;
}

/** Each limit, with the value that a topic has without it. Kafka's own default would be a week, which may be less than the limit. */
const UNLIMITED: Readonly<Record<string, Limits>> = {
  log: {
    retentionMs: null,
    retentionBytes: null,
    keepHandledMs: null,
    cleanup: 'delete',
    dedupeMs: 0,
    dedupeCount: TOPIC_DEFAULTS.dedupeCount,
  },
  kafka: { 'retention.ms': '-1', 'retention.bytes': '-1', 'cleanup.policy': 'delete' },
};

/** What takes these limits away. */
export function unlimited({ use, limits }: Omit<TopicLimits, 'topic'>): Limits {
  return limitsWhere(UNLIMITED[use] ?? {}, (name) => name in limits);
}

export function limitsOf({ use, options }: Pick<StepShape, 'use' | 'options'>): Limits {
  const given = use === 'kafka' ? fieldOf(options, 'settings') : options;
  const none = Object.hasOwn(UNLIMITED, use) ? UNLIMITED[use] : undefined;
  return Object.fromEntries(
    Object.keys(none ?? {}).flatMap((name) => {
      const value = fieldOf(given, name);
      return value === undefined ? [] : [[name, value]];
    }),
  );
}

interface Wanted {
  /** Each topic of the configuration. */
  readonly topics: readonly TopicLimits[];
  /** The top-level propagator's. They still hold for the topic of a removed pipeline. */
  readonly common: Omit<TopicLimits, 'topic'> | null;
}

/** @param recorded  the last call's `kept` */
export function planLimits(
  recorded: readonly TopicLimits[],
  { topics, common }: Wanted,
): { readonly dropped: readonly TopicLimits[]; readonly kept: readonly TopicLimits[] } {
  const kept = new Map(topics.map((one) => [one.topic, one]));
  const dropped: TopicLimits[] = [];
  for (const before of realLimits(recorded)) {
    const { topic, use } = before;
    const inherits = common?.use === use && !topic.endsWith(deadLetterTopicOf(''));
    const inherited = limitsWhere(before.limits, (name, value) => inherits && common.limits[name] === value);
    const now = kept.get(topic) ?? { topic, use, limits: inherited };
    // The topic has moved, and has left its limits behind.
    if (now.use !== use) continue;
    dropped.push({ topic, use, limits: limitsWhere(before.limits, (name) => !(name in now.limits)) });
    // A topic on Kafka gets its limits only when it is created, so it still has the first value.
    const first = use === 'kafka' ? limitsWhere(before.limits, (name) => name in now.limits) : {};
    kept.set(topic, { ...now, limits: { ...now.limits, ...first } });
  }
  return { dropped: realLimits(dropped), kept: realLimits([...kept.values()]) };
}

/** Leaves out values such as `retentionMs: null`. If those went, a default could begin to delete events. */
function realLimits(topics: readonly TopicLimits[]): readonly TopicLimits[] {
  return topics.flatMap(({ topic, use, limits: all }) => {
    // The default's `dedupeCount` is a bound only if the configuration names it.
    const limits = limitsWhere(all, (name, value) => value !== UNLIMITED[use]?.[name] || name === 'dedupeCount');
    return Object.keys(limits).length === 0 ? [] : { topic, use, limits };
  });
}

export function limitsWhere(limits: Limits, isKept: (name: string, value: unknown) => boolean): Limits {
  return Object.fromEntries(Object.entries(limits).filter(([name, value]) => isKept(name, value)));
}

/** Whether the new options of a `kafka` propagator differ only in the limits that they lack. */
export function onlyDropsLimits(old: StepShape, wanted: StepShape): boolean {
  const [before, after] = [old.options, wanted.options];
  if (old.use !== 'kafka' || !isPlain(before) || !isPlain(after)) return false;
  const settings = { ...limitsOf(old), ...(isPlain(after.settings) && after.settings) };
  return isSame({ settings: {}, ...before }, { ...after, settings });
}
