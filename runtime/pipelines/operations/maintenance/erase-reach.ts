/**
 * Refuses an erase without options that would leave data of its keys in this app. The result's `left` would say so, but a program that
 * only awaits the call never reads that. If you name `topics` or `pipelines`, you decide what the erase covers.
 */

import { type EraseOptions, topicsToErase } from '../../../../core/events/erase/erase-plan.ts';
import { passTopics } from '../../../../core/events/erase/erased-outputs.ts';
import { usesOtherKeys } from '../../../../core/events/erase/other-keys.ts';
import { readStateEvent } from '../../../../core/events/operators/state-log.ts';
import { inputsOf } from '../../../../core/events/plan/config-shape.ts';
import { stateTopicOf } from '../../../../core/events/topics/names.ts';
import type { ErasureOptions } from './erase.ts';
import { leftUnderKeys } from './erase-other-keys.ts';

/** @throws RangeError */
export async function checkReach(erase: ErasureOptions, { pipelines, topics }: EraseOptions): Promise<void> {
  if (pipelines !== undefined || topics !== undefined) return;
  const strays = await strayTopics(erase);
  const stays = [...(await underOtherKeys(erase)), ...(await inOperators(erase))];
  if (strays.length + stays.length === 0) return;
  const all = [...erase.intent.topics, ...strays];
  const covers = `all pipelines and the topics that they read${all.length === 0 ? '' : ', and from those that you name'}`;
  const sentences = [
    `nothing was erased, because data of the keys would stay. To erase everywhere, ${stays.length > 0 ? 'first ' : ''}${passTopics(all)}. That erases from ${covers}`,
    ...strays.map((one) => `No pipeline reads topic ${one}: leave it out if the keys mean something else there`),
    ...stays.map((detail) => `After that, ${detail}`),
  ];
  throw new RangeError(sentences.join('. '));
}

/** The local topics that have events of the keys, and that the erase leaves out, such as those that handlers emit to. */
async function strayTopics(erase: ErasureOptions): Promise<readonly string[]> {
  const { checked, intent, local } = erase;
  const configs = checked.map(({ config }) => config);
  const covered = topicsToErase(configs, intent.topics);
  const others = (await local.names()).filter((name) => !covered.has(name) && !name.endsWith(stateTopicOf('')));
  return (await countIn(others.sort(), erase)).flatMap(({ topic, records }) => (records > 0 ? topic : []));
}

async function underOtherKeys(erase: ErasureOptions): Promise<readonly string[]> {
  const rekeyed = erase.checked.filter(
    ({ config, operators }) => usesOtherKeys(config) && operators.some(({ recipe }) => recipe.stateless !== true),
  );
  const inputs = new Set(rekeyed.flatMap(({ config }) => [config.topic, ...inputsOf(config)]));
  const local = (await erase.local.names()).filter((name) => inputs.has(name));
  return (await leftUnderKeys(rekeyed, await countIn(local, erase), erase)).map(({ detail }) => detail);
}

/** The operators that have stored entries, and cannot say whose they are. */
async function inOperators({ config, running, services }: ErasureOptions): Promise<readonly string[]> {
  const stays = new Set<string>();
  for (const { name, storedName } of config.pipelines) {
    const finders = running.get(name)?.stages.sink?.loop?.runner.entryKeyFinders;
    if (finders === undefined || ![...finders.values()].includes(null)) continue;
    for await (const events of services.topics.get(stateTopicOf(storedName))?.propagator.scan(services.closing) ?? []) {
      for (const { operator } of events.flatMap((event) => readStateEvent(event) ?? []))
        if (finders.get(operator) === null)
          stays.add(`operator ${operator} of pipeline ${name} keeps its state: give it keyOfEntry, and erase again`);
    }
  }
  return [...stays];
}

async function countIn(topics: readonly string[], { intent: { keys, prefix }, local }: ErasureOptions) {
  const rule = { keys, ...(prefix !== undefined && { prefix }), content: { type: 'events' } } as const;
  const counts: { readonly topic: string; readonly records: number }[] = [];
  for (const topic of topics) {
    const { records } = await local.erase(topic, { rule, ends: await local.endsOf(topic), isDryRun: true });
    counts.push({ topic, records });
  }
  return counts;
}
