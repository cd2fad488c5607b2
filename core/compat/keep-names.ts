/** Up to release 0.1.2, a definition's `keep` was the pipeline `<name>.handler`, with a topic of that name. Both names stay valid. */

import { handlerPipelineOf } from '../events/plan/config-shape.ts';
import { definedSteps } from '../events/plan/outline.ts';

interface Named {
  readonly name: string;
  readonly storedName?: string;
  readonly formerNames?: readonly string[];
}

/** Only a `keep` without a name was such a pipeline. */
export function hasKeep(pipeline: unknown): boolean {
  return definedSteps(pipeline)?.some((line) => /^keep(-\d+)?( \(|$)/.test(line)) === true;
}

/** The definition whose `keep` had this name. */
export function definitionOfKeep<Pipeline extends Named>(
  all: readonly Pipeline[],
  name: unknown,
): Pipeline | undefined {
  if (typeof name !== 'string' || !name.endsWith(handlerPipelineOf(''))) return undefined;
  const isNamed = (one: Pipeline) => [one.name, ...(one.formerNames ?? [])].map(handlerPipelineOf).includes(name);
  return all.some((one) => one.name === name) ? undefined : all.find((one) => isNamed(one) && hasKeep(one));
}

/** They exist only if something reads them. */
export function keepTopicsOf(all: readonly Named[]): readonly string[] {
  return all.filter(hasKeep).map(({ name, storedName = name }) => handlerPipelineOf(storedName));
}

/** The old name for a process that has these pipelines; undefined if it has no such definition. */
export function keepNameAmong(pipelines: readonly string[], name: string): string | undefined {
  return pipelines.map(handlerPipelineOf).find((one) => one === name);
}
