/** How a call that reads state names its pipeline. */

import { propertiesOf } from '../kit/properties.ts';
import type { Plugin } from './define.ts';

/** A pipeline's name, or what `definePipeline` returns. That also gives the type of the state. */
export type PipelineRef<State> = string | (Pick<Plugin, 'name' | 'apply'> & { readonly '~kept'?: State });

/** Anything else stays as it is, for the call's own check. */
export function pipelineName(pipeline: PipelineRef<unknown>): string {
  const { name, outline } = propertiesOf(pipeline);
  return (outline === undefined ? pipeline : name) as string;
}
