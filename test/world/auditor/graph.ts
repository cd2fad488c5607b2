/** An app's streams as data. The app builds its configuration from this, and the auditor computes the results from it. */

export type WindowKind =
  | { readonly tumbling: { readonly sizeMs: number } }
  | { readonly hopping: { readonly sizeMs: number; readonly everyMs: number } }
  | { readonly session: { readonly gapMs: number } }
  | { readonly days: { readonly timezone: string } };

export type KeyPart = 'data.user' | 'type';
export type TimePart = 'data.at' | 'data.start';

/** One operator. Orders are the left side of a join, and payments its right side and the rows of a lookup. */
export type Stage =
  | { readonly type: 'filter'; readonly above: number }
  | { readonly type: 'key'; readonly part: KeyPart }
  | { readonly type: 'time'; readonly part: TimePart }
  | { readonly type: 'window'; readonly kind: WindowKind; readonly idleMs: number | null }
  | {
      readonly type: 'join';
      readonly withinMs: number;
      readonly unmatched: 'none' | 'left' | 'right' | 'both';
      readonly idleMs: number | null;
    }
  | { readonly type: 'lookup' }
  | { readonly type: 'dedupe'; readonly withinMs: number }
  /** The app's own operator. It adds each key's total, and the sum of its last `TALLY_COUNT` events. */
  | { readonly type: 'tally' };

export const TALLY_COUNT = 3;

/** One step of a definition, with the `map` that gives its result the form that the next step expects. */
export type DefinedStage =
  | Extract<Stage, { type: 'filter' | 'key' | 'window' | 'join' | 'dedupe' }>
  /** Adds each key's `count` and `total`. */
  | { readonly type: 'scan' }
  /** Adds the `n` of the key's latest `order` and `payment`. */
  | { readonly type: 'combineLatest' }
  /** Unlike the operator, it finds the row by time. */
  | { readonly type: 'lookup'; readonly idleMs: null }
  /** Adds the `total` of a key's session. After `gapMs` without a value, a timer emits that as `closed`. */
  | { readonly type: 'process'; readonly gapMs: number; readonly idleMs: null }
  /** A function that throws on what `isPoison` accepts. A definition has one at most, and none after a join. */
  | { readonly type: 'throw' };

export function isPoison({ n }: StreamEvent['data']): boolean {
  return typeof n === 'number' && n % 5 === 1;
}

/** Tells a key's values apart: a reading by its number, and a window by its start. */
export function markOf({ seq, start }: StreamEvent['data']): string {
  return String(seq ?? start);
}

/** What a function throws on a value. */
export function complaintOf(pipeline: string, { key, data }: Pick<StreamEvent, 'key' | 'data'>): string {
  return `<${pipeline} refuses ${key} ${markOf(data)}>`;
}

/** Whether a `keep` that deletes gets `null` in place of this value. */
export function isDeletion({ tag }: StreamEvent['data']): boolean {
  return tag === 0;
}

/** A handler that passes events on. Each takes its own time, up to `waitMs`, so they finish in any order. */
export interface Relay {
  readonly concurrency: number;
  readonly waitMs: number;
  readonly above: number;
  readonly key: KeyPart | null;
  readonly keepsTime: boolean;
}

export interface MergeInput {
  readonly topic: string;
  readonly key?: KeyPart;
  readonly time?: TimePart;
}

/** It reads the topic of its own name, and has either stages or a relay. */
export interface RcPipeline {
  readonly name: string;
  readonly merges: readonly MergeInput[];
  readonly stages: readonly Stage[];
  readonly relay?: Relay;
  readonly to: string;
}

/** A pipeline from `definePipeline`. */
export interface Definition {
  readonly name: string;
  /** One `from` for each. If their sources have a `type`, they are the two sides of the first stage. */
  readonly merges: readonly MergeInput[];
  readonly stages: readonly DefinedStage[];
  readonly keep: 'nothing' | 'results' | 'results-and-deletions';
  readonly to: string;
}

export type StreamPipeline = RcPipeline | Definition;

/** A topic that the story publishes to. */
export interface Source {
  readonly topic: string;
  /** Otherwise an event gets the time of its publish. */
  readonly hasTime: boolean;
  /** Some events are too old. One window reads the topic, so its order decides which of them are late. */
  readonly hasStragglers?: boolean;
  /** Of all its events. Default: it has both orders and payments. */
  readonly type?: 'order' | 'payment';
  /** In one publish, all events of a user have the same key. So they keep their order if the user becomes the key. */
  readonly hasOrderedUsers?: boolean;
}

/** Keys that begin with this are erased, at any point of their way. Their results are not compared. */
export const ERASED = 'erased-';

export interface Graph {
  readonly sources: readonly Source[];
  /** Each after those that feed it. */
  readonly pipelines: readonly StreamPipeline[];
  /** Of every topic. */
  readonly partitions: Readonly<Record<string, number>>;
  /** The topics that may grow. */
  readonly growable: readonly string[];
  /** The events of one publish lie within this time, in any order. It is the `outOfOrderMs` of every window and join. */
  readonly disorderMs: number;
}

/** The data of a source's event. */
export type Reading = {
  /** Counts up through a story. */
  readonly seq: number;
  readonly n: number;
  readonly user: string;
  /** What a dedupe compares. */
  readonly tag: number;
  /** Its true time. */
  readonly at: string;
};

export interface StreamEvent {
  readonly type: string;
  readonly key: string;
  readonly timeMs: number;
  readonly data: Readonly<Record<string, unknown>>;
}

export interface StoredEvent extends StreamEvent {
  readonly partition: number;
  /** Empty before any reprocess. */
  readonly round: string;
}

/** What one way of reading has shown of a definition's `keep`. */
export interface KeptView {
  readonly pipeline: string;
  /** Names the call and its process. */
  readonly reader: string;
  readonly values: Readonly<Record<string, StreamEvent['data']>>;
  /** All values that a subscription has emitted on the way. */
  readonly earlier: readonly Pick<StreamEvent, 'key' | 'data'>[];
}

/** What the topics have once the pipelines have caught up. */
export interface StreamSurvey {
  readonly graph: Graph;
  /** The sources and the last topics, each in the order of its offsets. */
  readonly topics: Readonly<Record<string, readonly StoredEvent[]>>;
  /** All results before this time are due. */
  readonly dueBeforeMs: number;
  readonly views: readonly KeptView[];
}

export function isDefinition(pipeline: StreamPipeline): pipeline is Definition {
  return 'keep' in pipeline;
}

/** The definitions that have a `keep`. */
export function keepersOf({ pipelines }: Graph): Definition[] {
  return pipelines.filter(isDefinition).filter(({ keep }) => keep !== 'nothing');
}

/** The pipelines whose results no other pipeline reads. */
export function lastPipelinesOf({ pipelines }: Graph): StreamPipeline[] {
  return pipelines.filter(({ to }) => !pipelines.some((other) => inputsOf(other).includes(to)));
}

export function inputsOf({ name, merges }: StreamPipeline): string[] {
  return merges.length === 0 ? [name] : merges.map(({ topic }) => topic);
}

/** The `idleMs` of each stage that waits for the time. */
export function idleTimesOf({ pipelines }: Graph): (number | null)[] {
  return pipelines.flatMap(({ stages }) => stages.flatMap((stage) => ('idleMs' in stage ? [stage.idleMs] : [])));
}

/** A line for the topics, and one for each pipeline. */
export function describeGraph(graph: Graph | undefined): string[] {
  if (graph === undefined) return [];
  const { pipelines, growable: _, ...rest } = graph;
  return [rest, ...pipelines].map((part) => `graph: ${JSON.stringify(part).replaceAll('"', '')}`);
}
