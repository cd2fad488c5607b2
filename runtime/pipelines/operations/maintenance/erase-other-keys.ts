/** The part of an erase that concerns the pipelines which store under other keys (core/events/erase/other-keys.ts). */

import type { EraseResult, NotErased } from '../../../../core/events/erase/erase-plan.ts';
import type { EraseRule } from '../../../../core/events/erase/erased-records.ts';
import { leftUnderOtherKeys, usesOtherKeys } from '../../../../core/events/erase/other-keys.ts';
import { inputsOf } from '../../../../core/events/plan/config-shape.ts';
import type { CheckedPipeline } from '../../base/config/check-pipelines.ts';
import type { PipelineServices } from '../../lifecycle/make-pipeline.ts';

interface Parts {
  readonly local: {
    erase(topic: string, request: { rule: EraseRule; ends: readonly number[]; isDryRun: boolean }): Promise<unknown>;
  };
  readonly services: Pick<PipelineServices, 'topics' | 'rounds' | 'keyStates' | 'closing'>;
}

/** Removes the state that a reprocess has replaced. Call it once the stores are purged, because it takes their tombstones too. */
export async function eraseEmptied(pipelines: readonly CheckedPipeline[], { local, services }: Parts): Promise<void> {
  for (const { config } of pipelines.filter((one) => usesOtherKeys(one.config))) {
    const { emptied } = services.rounds.stored.get(config.storedName) ?? {};
    const propagator = emptied && services.topics.get(emptied.topic)?.propagator;
    if (emptied === undefined || propagator === undefined || propagator.external !== undefined) continue;
    // After a move, the offsets are those of another topic.
    if ((await propagator.bounds?.extent(services.closing))?.topicId !== emptied.topicId) continue;
    const rule: EraseRule = { keys: [], content: { type: 'emptied' } };
    await local.erase(emptied.topic, { rule, ends: emptied.offsets, isDryRun: false });
  }
}

/** @param erased  the local topics of the erase */
export async function leftUnderKeys(
  pipelines: readonly CheckedPipeline[],
  erased: EraseResult['topics'],
  { services }: Parts,
): Promise<readonly NotErased[]> {
  const left: NotErased[] = [];
  for (const { config, operators } of pipelines.filter((one) => usesOtherKeys(one.config))) {
    const inputs = inputsOf(config).length > 0 ? inputsOf(config) : [config.topic];
    const answers = await Promise.all(inputs.map((topic) => mayHaveHadKeys(topic, erased, services)));
    const hasState = operators.some(({ recipe }) => recipe.stateless !== true);
    const hasTables = (services.keyStates.get(config.name)?.tables.length ?? 0) > 0;
    const found = answers.includes(true) ? leftUnderOtherKeys(config, { hasState, hasTables }) : null;
    if (found !== null) left.push(found);
  }
  return left;
}

/** Only a local topic that still has all its events can show that it never had the keys. */
async function mayHaveHadKeys(
  name: string,
  erased: EraseResult['topics'],
  { topics, closing }: Parts['services'],
): Promise<boolean> {
  const { bounds, external } = topics.get(name)?.propagator ?? {};
  if (bounds === undefined || external !== undefined) return true;
  if (erased.some(({ topic, records }) => topic === name && records > 0)) return true;
  const { ends } = await bounds.extent(closing);
  const starts = await Promise.all(ends.map((_, partition) => bounds.startOf(partition, closing)));
  return starts.some((start) => start > 0);
}
