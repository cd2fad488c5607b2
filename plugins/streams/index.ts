/** The entry point `threadkeeper/streams`: pipelines as chains of typed functions. */

export type { KeptTable } from '../../core/hooks/pipeline-ref.ts';
export { definePipeline } from './define.ts';
export type {
  AggregateRule,
  CallContext,
  CallOptions,
  DefinedPipeline,
  From,
  GroupedStream,
  KeepOptions,
  NamedTable,
  PipelineDefinition,
  PipelineOptions,
  ProcessResult,
  ReversibleRule,
  SlidingResult,
  Stream,
  ValueContext,
  WindowedStream,
  WindowKind,
  WindowResult,
} from './types.ts';
