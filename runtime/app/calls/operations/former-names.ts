/**
 * Keeps calls working while a deploy renames a pipeline. A process accepts the former names of its pipelines, for older callers.
 * A newer guest repeats a call with the former name if its owner does not know the new one.
 */

import { isRunCancel } from '../../../../core/events/envelope/run-cancel.ts';
import { unknownPipelineIn } from '../../../../core/events/results/unknown-pipeline.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { splitTableName, tableNameOf } from '../../../../core/kit/table-names.ts';
import type { PipelineConfig } from '../../../pipelines/base/config/pipeline-config.ts';

export type PipelineNames = readonly Pick<PipelineConfig, 'name' | 'formerNames'>[];

export function withCurrentNames<Params>(params: Params, all: PipelineNames): Params {
  return renamed(params, (name) => all.find(({ formerNames }) => formerNames.includes(name))?.name ?? name);
}

/** The parameters to try after this error. Null if a former name would not help. */
export function withFormerName<Params>(params: Params, error: unknown, all: PipelineNames): Params | null {
  const unknown = unknownPipelineIn(error);
  const former = formerNameOf(unknown, all);
  if (former === undefined) return null;
  const next = renamed(params, (name) => (name === unknown ? former : name));
  return next === params ? null : next;
}

/** The cancel of a run names its pipeline in its data, and the worker that reads it later may know only the former name. */
export function withFormerAddress<Event>(event: Event, all: PipelineNames): Event {
  if (!isRunCancel({ type: propertiesOf(event).type })) return event;
  const { data } = propertiesOf(event);
  const { pipeline } = propertiesOf(propertiesOf(data).to);
  const formerly = formerNameOf(pipeline, all);
  return formerly === undefined ? event : { ...event, data: { ...propertiesOf(data), to: { pipeline, formerly } } };
}

function formerNameOf(pipeline: unknown, all: PipelineNames): string | undefined {
  const former = all.find(({ name }) => name === pipeline)?.formerNames[0];
  return all.some(({ name }) => name === former) ? undefined : former;
}

/** Returns the same object if no name changes. */
function renamed<Params>(params: Params, rename: (name: string) => string): Params {
  const { pipeline, pipelines } = propertiesOf(params);
  const changes = (name: string): boolean => rename(name) !== name;
  const [name, table] = typeof pipeline === 'string' ? splitTableName(pipeline) : [];
  if (name !== undefined && changes(name)) return { ...params, pipeline: tableNameOf(rename(name), table ?? '') };
  if (Array.isArray(pipelines) && pipelines.some(changes)) return { ...params, pipelines: pipelines.map(rename) };
  return params;
}
