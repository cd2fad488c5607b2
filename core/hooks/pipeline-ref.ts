/** How a call that reads state names its pipeline. */

import type { Plugin } from './define.ts';

/** A pipeline's name, or what `definePipeline` returns. That also gives the type of the state. */
export type PipelineRef<State> = string | (Pick<Plugin, 'name' | 'apply'> & { readonly '~kept'?: State });

/** Anything else stays as it is, for the call's own check. */
export function pipelineName(pipeline: PipelineRef<unknown>): string {
  return typeof pipeline === 'object' && typeof pipeline?.name === 'string' ? pipeline.name : (pipeline as string);
}
