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
export interface StreamPipeline {
  readonly name: string;
  readonly merges: readonly MergeInput[];
  readonly stages: readonly Stage[];
  readonly relay?: Relay;
  readonly to: string;
}

/** A topic that the story publishes to. */
export interface Source {
  readonly topic: string;
  /** Otherwise an event gets the time of its publish. */
  readonly hasTime: boolean;
  /** Some events are too old. One window reads the topic, so its order decides which of them are late. */
  readonly hasStragglers?: boolean;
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

/** What the topics have once the pipelines have caught up. */
export interface StreamSurvey {
  readonly graph: Graph;
  /** The sources and the last topics, each in the order of its offsets. */
  readonly topics: Readonly<Record<string, readonly StoredEvent[]>>;
  /** All results before this time are due. */
  readonly dueBeforeMs: number;
}

/** The pipelines whose results no other pipeline reads. */
export function lastPipelinesOf({ pipelines }: Graph): StreamPipeline[] {
  return pipelines.filter(({ to }) => !pipelines.some((other) => inputsOf(other).includes(to)));
}

export function inputsOf({ name, merges }: StreamPipeline): string[] {
  return merges.length === 0 ? [name] : merges.map(({ topic }) => topic);
}

/** The `idleMs` of each window and join. */
export function idleTimesOf({ pipelines }: Graph): (number | null)[] {
  return pipelines.flatMap(({ stages }) => stages).flatMap((stage) => ('idleMs' in stage ? [stage.idleMs] : []));
}

/** A line for the topics, and one for each pipeline. */
export function describeGraph(graph: Graph | undefined): string[] {
  if (graph === undefined) return [];
  const { pipelines, growable: _, ...rest } = graph;
  return [rest, ...pipelines].map((part) => `graph: ${JSON.stringify(part).replaceAll('"', '')}`);
}
