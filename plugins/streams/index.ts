/** The entry point `threadkeeper/streams`: pipelines as chains of typed functions. */

export { definePipeline } from './define.ts';
export type {
  AggregateRule,
  From,
  GroupedStream,
  PipelineDefinition,
  ProcessResult,
  ReversibleRule,
  SlidingResult,
  Stream,
  ValueContext,
  WindowedStream,
  WindowKind,
  WindowResult,
} from './types.ts';
