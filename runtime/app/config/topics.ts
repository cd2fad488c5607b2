/**
 * Decides which propagator each topic has, and with which options.
 *
 * A topic's entry in `topics` or one of its pipelines may name a propagator. Otherwise it has the top-level one, or `log`. The
 * options of its entry are translated for that propagator. Two places that say different things about one topic are a problem.
 */

import { isDeepStrictEqual } from 'node:util';
import { fieldOf } from '../../../core/events/plan/config-shape.ts';
import { isPlain } from '../../../core/events/plan/differences.ts';
import { topicsOfTables } from '../../../core/events/tables/settings.ts';
import { deadLetterTopicOf } from '../../../core/events/topics/names.ts';
import type { ConfigProblem } from '../../../core/kit/errors.ts';
import { stepOf } from '../../pipelines/base/config/inline-plugin.ts';
import type { StepConfig, TopicConfig } from '../../pipelines/base/config/pipeline-config.ts';
import type { Sections } from './configuration.ts';

/** The caller adds the file. */
export type Problem = Omit<ConfigProblem, 'origin'>;

const DEFAULT_PROPAGATOR: StepConfig = Object.freeze({ use: 'log', options: undefined });
const KAFKA_POLICIES: Readonly<Record<string, string>> = { both: 'compact,delete' };
/** The options that Kafka lacks, each with what to use there. */
const NOT_ON_KAFKA: Readonly<Record<string, string>> = {
  keepHandledMs: 'retentionMs',
  dedupeMs: 'the operator dedupe',
  dedupeCount: 'the operator dedupe',
};

export function completeTopic(name: string, sections: Sections, problems: Problem[]): TopicConfig {
  const entry = Object.hasOwn(sections.topics ?? {}, name) ? sections.topics?.[name] : undefined;
  const { propagator: own, ...options } = entry ?? {};
  const [named, ...others] = [
    { key: `topics.${name}.propagator`, propagator: stepOf(own) },
    ...(sections.pipelines ?? []).map(({ topic, propagator }, index) => ({
      key: `pipelines[${index}].propagator`,
      propagator: topic === name ? stepOf(propagator) : null,
    })),
  ].filter((place): place is TopicConfig => place.propagator !== null);
  const chosen = named ?? { key: 'propagator', propagator: stepOf(sections.propagator) ?? DEFAULT_PROPAGATOR };
  const { use } = chosen.propagator;
  for (const { key, propagator } of others) {
    if (isDeepStrictEqual(propagator, chosen.propagator)) continue;
    const expected = `the propagator that topic ${name} already has in ${chosen.key} (${use}), or none`;
    problems.push({ key, expected, found: propagator.use === use ? `${use} with other options` : propagator.use });
  }
  let { propagator } = chosen;
  if (named === undefined && hasDeadLetters(name, sections)) propagator = withoutRetention(propagator);
  else if (topicsOfTables(sections.tables, 'latest').has(name)) {
    const isOwn = named === undefined && !sections.pipelines?.some((one) => one.topic === name);
    propagator = keepingEachKey(propagator, { isOwn });
  }
  for (const [option, value] of Object.entries(options)) {
    const [key, found] = [`topics.${name}.${option}`, JSON.stringify(value)];
    const { path, wanted } = translate(use, option, value);
    // The top-level propagator's options are only defaults.
    const other = path.reduce(fieldOf, named?.propagator.options) ?? wanted;
    if (use === 'memory' && option !== 'partitions') {
      problems.push({ key, expected: 'nothing, because the topic is in memory: set a propagator, such as log', found });
    } else if (use === 'kafka' && option in NOT_ON_KAFKA) {
      problems.push({
        key,
        expected: `nothing, because it does not apply on Kafka: use ${NOT_ON_KAFKA[option]}`,
        found,
      });
    } else if (other !== wanted) {
      const expected = `the same as ${chosen.key}.options.${path.join('.')} (${JSON.stringify(other)}), or only one of them`;
      problems.push({ key, expected, found });
    } else propagator = { ...propagator, options: withValue(propagator.options, path, wanted) };
  }
  return { key: chosen.key, propagator };
}

/** Dead letters wait for a person, also after a pipeline that only reports them has "handled" them. */
function withoutRetention(propagator: StepConfig): StepConfig {
  const { use } = propagator;
  if (use !== 'log' && use !== 'kafka') return propagator;
  let { options } = propagator;
  // Compaction would keep only the last letter of each key.
  const cleanup = translate(use, 'cleanup', 'delete');
  const isCompacted = /compact|both/.test(String(cleanup.path.reduce(fieldOf, options)));
  if (isCompacted) options = withValue(options, cleanup.path, cleanup.wanted);
  // With `delete`, the broker's default retention would begin to apply.
  const mustOverride = isCompacted && use === 'kafka';
  for (const { path, wanted } of retentionsOf(use))
    if (mustOverride || path.reduce(fieldOf, options) != null) options = withValue(options, path, wanted);
  return options === propagator.options ? propagator : { ...propagator, options };
}

/**
 * For the topic of a table with `rows: 'latest'`. Kafka's brokers have a retention by default, so there it has to be turned off.
 * @param isOwn  the table is what creates the topic, so it inherits no retention either
 */
function keepingEachKey(propagator: StepConfig, { isOwn }: { readonly isOwn: boolean }): StepConfig {
  const { use } = propagator;
  if (use !== 'log' && use !== 'kafka') return propagator;
  let { options } = propagator;
  for (const { path, wanted } of retentionsOf(use))
    if (path.reduce(fieldOf, options) == null ? use === 'kafka' : isOwn) options = withValue(options, path, wanted);
  return options === propagator.options ? propagator : { ...propagator, options };
}

/** The option by which a topic deletes old events, if it has one. */
export function retentionIn({ use, options }: StepConfig): string | undefined {
  const valueAt = (path: readonly string[]): unknown => path.reduce(fieldOf, options);
  if (valueAt(translate(use, 'cleanup', null).path) === 'compact') return undefined;
  const isSet = ({ path }: { readonly path: readonly string[] }): boolean => Number(valueAt(path) ?? -1) >= 0;
  return retentionsOf(use).find(isSet)?.path.at(-1);
}

/** Each with the value that turns it off. */
function retentionsOf(use: string) {
  const options = ['retentionMs', 'retentionBytes', ...(use === 'log' ? ['keepHandledMs'] : [])];
  return options.map((option) => translate(use, option, null));
}

function hasDeadLetters(topic: string, { pipelines }: Sections): boolean {
  const settings = (pipelines ?? []).flatMap(({ handler, handling }) => [handler, handling]);
  return (
    topic.endsWith(deadLetterTopicOf('')) ||
    settings.some((one) => fieldOf(fieldOf(one, 'deadLetter'), 'topic') === topic)
  );
}

/** Where a topic's option belongs in the options of a propagator, and how that spells its value. */
function translate(use: string, option: string, value: unknown): { path: readonly string[]; wanted: unknown } {
  if (use !== 'kafka' || option === 'partitions') return { path: [option], wanted: value };
  const text = String(value ?? -1);
  if (option === 'cleanup') return { path: ['settings', 'cleanup.policy'], wanted: KAFKA_POLICIES[text] ?? text };
  return { path: ['settings', option === 'retentionMs' ? 'retention.ms' : 'retention.bytes'], wanted: text };
}

/** Options that are not an object stay as they are: the propagator's schema rejects them. */
function withValue(options: unknown, [name, ...rest]: readonly string[], value: unknown): unknown {
  if (name === undefined) return value;
  const known = options ?? {};
  return isPlain(known) ? { ...known, [name]: withValue(known[name], rest, value) } : known;
}
