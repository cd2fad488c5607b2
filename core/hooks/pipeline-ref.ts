/** How a call that reads state names its pipeline. */

import { propertiesOf } from '../kit/properties.ts';
import type { Plugin } from './define.ts';

/** What a stream's `kept` returns: a name such as `site/days`, with the type of that table's values. */
export type KeptTable<Value = unknown, HasHistory extends boolean = boolean> = string & {
  /** Only for the compiler. */
  readonly '~kept'?: Value;
  /** Only for the compiler. */
  readonly '~history'?: [HasHistory] extends [false] ? 'no history: give its keep a historyMs' : true;
};

/** A pipeline's name, what `definePipeline` returns, or one of its tables. The last two also give the type of the state. */
export type PipelineRef<State> =
  string | KeptTable<State> | (Pick<Plugin, 'name' | 'apply'> & { readonly '~kept'?: State });

/** Like `PipelineRef`, for a `keep` with `historyMs`. */
export type HistoryRef<Value> = (string | Pick<Plugin, 'name' | 'apply'>) & {
  readonly '~kept'?: Value;
  readonly '~history'?: true;
};

/** Anything else stays as it is, for the call's own check. */
export function pipelineName(pipeline: PipelineRef<unknown>): string {
  const { name, outline } = propertiesOf(pipeline);
  return (outline === undefined ? pipeline : name) as string;
}
