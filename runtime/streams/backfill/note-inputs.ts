/** Notes the ids of a stream's inputs, and which of them are compacted (E772). */

import { firstInputsIn, firstInputsPath, withInputs } from '../../../core/events/backfill/first-inputs.ts';
import { isSame } from '../../../core/events/plan/differences.ts';
import { jsonIn, updateJson } from '../../events/shared/znodes.ts';
import type { PipelineServices } from '../../pipelines/lifecycle/make-pipeline.ts';

export interface ReadInputs {
  readonly storedName: string;
  readonly round: string;
  readonly topics: readonly string[];
}

/** It writes only once for each round and input. */
export async function noteInputs({ storedName, round, topics }: ReadInputs, services: PipelineServices): Promise<void> {
  const { znodes, seams, draining: signal } = services;
  const idOf = async (topic: string) => {
    const extent = await services.topics.named(topic).propagator.bounds?.extent(signal);
    return extent === undefined ? [] : [[topic, extent.topicId] as const];
  };
  const ids = (await Promise.all(topics.map(idOf))).flat();
  if (ids.length === 0) return;
  const ifCompacted = async (topic: string) => {
    const cleanup = await services.topics.named(topic).propagator.rewind?.cleanup?.();
    return (cleanup?.policy ?? 'delete') === 'delete' ? [] : [topic];
  };
  const compacted = (await Promise.all(topics.map(ifCompacted))).flat();
  const path = firstInputsPath(storedName);
  const change = (json: unknown) => withInputs(firstInputsIn(json), { round, ids, compacted });
  const noted = jsonIn((await znodes.read(path))?.data ?? null);
  if (!isSame(noted, change(noted))) await updateJson({ znodes, path, time: seams, signal }, change);
}
