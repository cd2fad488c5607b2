/** The public types of `threadkeeper/streams`. */

import type {
  CloudEvent,
  DataOf,
  EventInitOf,
  Plugin,
  StandardSchema,
  Timer,
  TimerSetting,
  TopicRef,
} from 'threadkeeper/plugin';
import type { KeptTable } from '../../core/hooks/pipeline-ref.ts';

/** What a step's function gets after the value. */
export interface ValueContext {
  /** The value's key. It is empty if there is none. */
  readonly key: string;
  /** The value's time, in milliseconds since 1970. */
  readonly time: number;
  /** The event that carries the value, for its id, type and other attributes. */
  readonly event: CloudEvent;
}

/** What the function of `mapAsync` gets after the value. */
export interface CallContext extends ValueContext {
  /** Aborts when the call's time is up, or when its result is no longer needed. */
  readonly signal: AbortSignal;
}

/** The options of `mapAsync`. */
export interface CallOptions {
  /** How many calls may be open at once in one process, from 1 to 1024. Default 16. */
  readonly concurrency?: number | undefined;
  /** The time limit of one attempt. Default: 30 seconds. */
  readonly timeoutMs?: number | undefined;
  /** As for a handler. What you omit comes from the pipeline's `handling.retry`. */
  readonly retry?:
    | { readonly [_ in 'attempts' | 'delayMs' | 'maxDelayMs' | 'jitter' | 'unavailableMs']?: number | undefined }
    | undefined;
}

/** A function is no such string, so the compiler's error has this text. */
type Defined<Result> = undefined extends Result
  ? unknown extends Result
    ? unknown
    : 'return a value, or null'
  : unknown;

type Of<Value, Result> = (value: Value, context: ValueContext) => Result;
type Add<Total, Value> = (total: Total, value: Value, context: ValueContext) => Total;

/** A promise is no such string, so the compiler's error has this text. */
type Sync<Result> =
  Result extends PromiseLike<unknown> ? 'no promise: use mapAsync, or do asynchronous work in a handler' : unknown;

type Accepts<Topic, Value> = [Value] extends [EventInitOf<Topic>['data']]
  ? unknown
  : { readonly 'the values do not match this topic': { expected: EventInitOf<Topic>['data']; found: Value } };

/** Editors then show one object, and not how it was put together. */
type Flat<Fields> = { [Name in keyof Fields]: Fields[Name] } & {};

interface Named {
  /** Identifies the step's state across deploys. Default: its kind, such as `scan`, and `scan-2` for the second. */
  readonly name?: string | undefined;
}

interface Expiring extends Named {
  /**
   * Forgets a key that has had no new value for this long, in event time. Default: never.
   *
   * If a deploy adds it, it applies to each stored key once that key gets its next value.
   */
  readonly ttlMs?: number | undefined;
}

export interface FromOptions<Value> {
  /** Returns a value's time: a `Date`, an `Instant`, a `ZonedDateTime`, a date as a string, or milliseconds since 1970. Default, and with `'event'`: the event's `time`. */
  readonly time?: Of<Value, Date | { readonly epochMilliseconds: number } | string | number> | 'event' | undefined;
  /** How far a value may be behind the newest one and still be on time. Default 0. */
  readonly outOfOrderMs?: number | undefined;
  /**
   * After this long without events, event time follows the system clock. Default: five seconds behind an event whose sender gave it no time, and otherwise never.
   *
   * A partition is not idle while it has a backlog, or while a call of `mapAsync` is open or retried. After a start or a pause, the
   * whole time has to pass again.
   */
  readonly idleMs?: number | undefined;
  /**
   * How far a value may be ahead of the system clock. Default: a minute, and it then moves event time only to when it was stored.
   *
   * A value that is further ahead is discarded. In a test topology, the default is no limit, and every value moves event time to its
   * own time.
   */
  readonly aheadMs?: number | undefined;
  /**
   * The topic for values that are late, too early or without a key. Null drops them. Default: they become dead letters.
   *
   * The attribute `discardcause` has the cause. With this option, a late value that a step takes in part makes no dead letter either.
   * `onPoison: 'skip'` drops such values too.
   */
  readonly discarded?: string | null | undefined;
}

/** Reads a topic. A topic from `defineTopic` types and validates the values. The options of time hold for the whole stream. */
export type From = <Topic extends TopicRef>(
  topic: Topic,
  options?: FromOptions<DataOf<Topic>>,
) => Stream<DataOf<Topic>>;

interface FilterOptions {
  /**
   * Whether a dropped value deletes its key in a later `keep`, `groupBy`, table of a `lookup`, or `to` with `tombstones`. Default: true
   * after `groupBy`, `combineLatest` or a window. Where both could be meant, you have to choose.
   *
   * You have to choose for the totals of `scan`, for the values of a topic, and for results that have passed `keyBy`, `dedupe`,
   * `merge` or `lookup`. But from a topic that is not compacted to `keep`, the default is false, as it is in all other cases. The
   * functions in between don't get the dropped value. With `true`, no `keyBy` or `flatMap` may lie in between.
   *
   * A window's dropped result removes only that window's result. If that was its key's latest, `keep` falls back to the last earlier
   * window that matches, unless that is from before 0.2. The rows of a `lookup` don't fall back.
   */
  readonly deletes?: boolean | undefined;
}

interface Calendar<Value> {
  /** A time zone such as `Europe/Berlin`, or a function that returns one. Default: UTC. */
  readonly timezone?: string | Of<Value, string> | undefined;
  /** How many days or months a window has. Default 1. */
  readonly count?: number | undefined;
}

/** How `window` divides time. The kinds are those of the operator `window`. */
export type WindowKind<Value> =
  | { readonly tumbling: { readonly sizeMs: number } }
  | { readonly hopping: { readonly sizeMs: number; readonly everyMs: number } }
  | { readonly days: Calendar<Value> }
  | { readonly months: Calendar<Value> }
  | { readonly session: { readonly gapMs: number } };

export interface WindowOptions extends Named {
  /**
   * Also emits the result so far after each value, with `final: false`. Default false.
   *
   * Such a result has the time of its value. No window may follow, because it would count a value several times.
   */
  readonly early?: boolean | undefined;
  /** How long late values can still amend a closed window. Default: while a table keeps it, if only `keep` gets its results. Otherwise 0. */
  readonly lateMs?: number | undefined;
}

export interface SessionOptions extends WindowOptions {
  /** Gives a final result the time of its session's start, and not that of its end. Later steps then wait for the earliest open start. */
  readonly time?: 'start' | undefined;
}

/** The fields that every result of a window has. */
export interface WindowResult {
  key: string;
  /** In RFC 3339 format. */
  start: string;
  /** The first instant after the window, in RFC 3339 format. */
  end: string;
  /** False for an early result. */
  final: boolean;
  /** 1, 2 … if late values have amended the window. Its event has that as an attribute too. */
  revision?: number;
  /** Only if it may lack events, as after a deploy. A backfill makes it whole. */
  partial?: true;
}

type Numeric<Value> = Of<Value, number | null | undefined>;

/**
 * One field of a window's result. A value for which `of` returns `undefined` is left out, and for numbers also `null`.
 *
 * If `where` accepts no value, a rule such as `max` or `last` gives `null`. `count` with `of` also leaves out `null` and `false`.
 * A percentile is exact for `p` of 0 and 100, and for whole numbers below 1,000.
 */
export type AggregateRule<Value> = {
  /** The rule takes only the values that this function accepts. Default: all. */
  readonly where?: Of<Value, boolean>;
} & (
  | { readonly by: 'count'; readonly of?: Of<Value, unknown> }
  | { readonly by: 'sum' | 'mean'; readonly of: Numeric<Value> }
  | { readonly by: 'min' | 'max'; readonly of: Numeric<Value>; readonly take?: Of<Value, unknown> }
  | { readonly by: 'percentile'; readonly of: Numeric<Value>; readonly p: number }
  | { readonly by: 'distinct' | 'first' | 'last'; readonly of: Of<Value, unknown> }
  | { readonly by: 'collect'; readonly of: Of<Value, unknown>; readonly max?: number }
);

interface TopRule<Value> {
  readonly by: 'top';
  /** The rule takes only the values that this function accepts. Default: all. */
  readonly where?: Of<Value, boolean>;
  readonly of: Of<Value, unknown>;
  /**
   * What a value adds to its total. It may be negative only in a sliding window and after `groupBy`. Default 1.
   *
   * With `null` or `undefined`, here or from `of`, the value is left out.
   */
  readonly weight?: Numeric<Value>;
  /**
   * How many to list. Default 10.
   *
   * At most 1,000. Equal totals go by value: first numbers, then strings by their UTF-16 code units, and then other JSON.
   *
   * A value costs as much among a million others as among a hundred.
   */
  readonly max?: number;
}

/**
 * One field of the result of a sliding window or of `groupBy`. These aggregates can take a value back.
 *
 * In an empty group, `count`, `sum` and `distinct` are 0, `top` is `[]`, and the others are `null`. `first` and `last` go by time, and
 * then by arrival, where a changed row arrives again. The functions run once, when a value arrives. A number beyond ±1e290 in a sum
 * fails its event, and so does a `first`, `last` or `take` of more than 20,000 characters.
 */
export type ReversibleRule<Value> = {
  /** The rule takes only the values that this function accepts. Default: all. */
  readonly where?: Of<Value, boolean>;
} & (
  | { readonly by: 'count'; readonly of?: Of<Value, unknown> }
  | { readonly by: 'sum' | 'mean'; readonly of: Numeric<Value> }
  | { readonly by: 'min' | 'max'; readonly of: Numeric<Value>; readonly take?: Of<Value, unknown> }
  | { readonly by: 'distinct'; readonly of: Of<Value, unknown> }
  | TopRule<Value>
  | { readonly by: 'first' | 'last'; readonly of: Of<Value, unknown> }
);

type Returns<Rule, Name extends string> = Rule extends { readonly [_ in Name]: (...args: never) => infer Result }
  ? Result
  : never;
/** Null if the function may return nothing. */
type NullFor<Result> = Result extends null | undefined ? null : never;
type Present<Result> = Exclude<Result, undefined> | NullFor<Result>;

/** Null if the rule may take no value. */
type NullIfWhere<Rule> = Rule extends { readonly where: object } ? null : never;

type Aggregated<Rule, Part = Returns<Rule, 'of'>> = Rule extends { readonly by: 'count' | 'sum' | 'distinct' }
  ? number
  : Rule extends { readonly by: 'top' }
    ? { value: NonNullable<Part>; total: number }[]
    : Rule extends { readonly by: 'collect' }
      ? Exclude<Part, undefined>[]
      : Rule extends { readonly by: 'first' | 'last' }
        ? Present<Part> | NullIfWhere<Rule>
        :
            | (Rule extends { readonly take: object } ? Present<Returns<Rule, 'take'>> : number)
            | NullFor<Part>
            | NullIfWhere<Rule>;

/** A stream that is divided into windows. Say what each window computes. */
export interface WindowedStream<Value, Kept = never> {
  /** Computes one field of the result for each rule. */
  aggregate<Rules extends Readonly<Record<string, AggregateRule<Value> | TopRule<Value>>>>(
    rules: Rules & { readonly [_ in keyof WindowResult]?: never },
  ): Stream<Flat<WindowResult & { -readonly [Name in keyof Rules]: Aggregated<Rules[Name]> }>, Kept>;
  /**
   * Folds a window's values into the result's `value`, in the order of their arrival.
   * @param merge  joins the totals of two sessions. Only sessions need it
   */
  reduce<Total>(
    add: Add<Total, Value>,
    seed: Total,
    merge?: (earlier: Total, later: Total) => Total,
  ): Stream<Flat<WindowResult & { value: Total }>, Kept>;
}

/** A group may become empty. */
type NullIfEmpty<Rule> = Rule extends { readonly by: 'mean' | 'min' | 'max' | 'first' | 'last' } ? null : never;

/** A stream in groups that values join and leave. Say what each group computes. `Fields` are those that every result has. */
export interface GroupedStream<Value, Fields, Kept = never> {
  /** Computes one field of the result for each rule. */
  aggregate<Rules extends Readonly<Record<string, ReversibleRule<Value>>>>(
    rules: Rules & { readonly [_ in keyof Fields]?: never },
  ): Stream<
    Flat<Fields & { -readonly [Name in keyof Rules]: Aggregated<Rules[Name]> | NullIfEmpty<Rules[Name]> }>,
    Kept
  >;
}

/** The fields that every result of a sliding window has. */
export interface SlidingResult {
  key: string;
  /** The last instant before the window, in RFC 3339 format. */
  start: string;
  /** The window's last instant, which is the result's time, in RFC 3339 format. */
  end: string;
  /** Only if it may lack events, as after a deploy. A backfill makes it whole. */
  partial?: true;
}

/** What `handle` and `onTimer` of `process` may return. */
export interface ProcessResult<State, Emitted> {
  /** The key's new state, as JSON. Omit it to keep the state, or return `null` to delete it. */
  readonly state?: State | null | undefined;
  /** The key's timers by name, in event time. A setting replaces the timer of that name, and `null` cancels it. */
  readonly timers?: Readonly<Record<string, TimerSetting | null | undefined>> | undefined;
  /** The values for the next step. */
  readonly emit?: readonly Emitted[] | undefined;
}

// biome-ignore lint/suspicious/noConfusingVoidType: a function without a return statement returns void, not undefined
type Processed<State, Emitted> = ProcessResult<State, Emitted> | undefined | void;

interface ProcessContext<State> extends ValueContext {
  /** A copy of the key's state. Undefined if it has none. */
  readonly state: State | undefined;
}

export interface Processor<Value, State, OfValue, OfTimer> extends Named {
  /**
   * A Standard Schema that types and validates each key's state. Default, and with `true`: any JSON.
   *
   * Without a schema, write the types yourself: `process<State, Emitted>(…)`.
   */
  readonly state?: StandardSchema<unknown, State> | true | undefined;
  handle(value: Value, context: ProcessContext<State>): Processed<NoInfer<State>, OfValue>;
  onTimer?(timer: Timer, context: ProcessContext<State>): Processed<NoInfer<State>, OfTimer>;
}

type Unmatched = 'none' | 'left' | 'right' | 'both';

export interface JoinOptions<Alone extends Unmatched = Unmatched> extends Named {
  /** The longest time between two values of a pair. */
  readonly withinMs: number;
  /** The side whose values are also emitted if they find no partner, with `null` for that. Default `none`. */
  readonly unmatched?: Alone | undefined;
}

export interface DedupeOptions<Value> extends Named {
  /**
   * Returns what makes two values of a key duplicates. Default: the `source` and `id` of their events.
   *
   * A value for which it returns `undefined`, `null` or `''` always passes. After `merge`, the default also drops a copy that has come
   * through another topic with the same key, `source`, `id` and value, unless one of your pipelines writes to either topic.
   */
  readonly by?: Of<Value, unknown> | undefined;
  /** How long a value is remembered, in event time. Default: an hour. */
  readonly withinMs?: number | undefined;
}

interface ToOptions<Value, Tombstones> {
  /** The type of the events. Default: that of the input, or `window` or `join` after such a step. */
  readonly type?: string | undefined;
  /**
   * Returns an event's id. Default: it is derived from the id of the input.
   *
   * After `flatMap`, `merge`, `combineLatest` and `process`, that id has a suffix such as `#2` or `~1`. A second `to` for the same
   * topic adds `~to2`. A join derives it from both partners, and a timer from its key, name, time and cause.
   */
  readonly id?: Of<Value, string | number> | undefined;
  /**
   * Writes a tombstone for `null`, and for each row that leaves. That deletes its key in a compacted topic. Default false.
   *
   * The schema of a typed topic then need not accept `null`. A row that leaves has no value for `id`, so its tombstone gets the default.
   */
  readonly tombstones?: Tombstones | undefined;
}

export interface LookupOptions<Value = unknown> extends Expiring {
  /** Returns the key of a value's row, or nothing if it has no row. Default: the value's own key. */
  readonly by?: Of<Value, string | number | null | undefined> | undefined;
  /** How long a replaced row is kept for late values, in event time. Default: a day. */
  readonly historyMs?: number | undefined;
}

type ValueIn<Streams> = Streams extends { readonly '~types'?: { readonly value: infer Value } } ? Value : never;
export type KeptIn<Streams> = Streams extends readonly (infer One)[]
  ? KeptIn<One>
  : Streams extends { readonly '~types'?: { readonly kept: infer Kept } }
    ? Kept
    : never;

/** Any stream. Unlike `Stream`, it makes the compiler compare only these two types. */
export interface Other<Value = unknown, Kept = unknown> {
  readonly '~types'?: { readonly value: Value; readonly kept: Kept };
  readonly keyBy: object;
}

/**
 * Values with keys and times. Each step returns a new stream, and you can use a stream several times to branch.
 * `Kept` is the type of what an earlier `keep` holds.
 */
export interface Stream<Value, Kept = never> {
  /** Only for the compiler. */
  readonly '~types'?: { readonly value: Value; readonly kept: Kept };
  /** Passes on the values that a type guard accepts. */
  filter<Narrow extends Value>(
    accepts: (value: Value, context: ValueContext) => value is Narrow,
    options?: FilterOptions,
  ): Stream<Narrow, Kept>;
  /** Passes on the values for which the function returns true. */
  filter(accepts: Of<Value, boolean>, options?: FilterOptions): Stream<Value, Kept>;
  /** Replaces each value. */
  map<Next>(change: Of<Value, Next & Sync<Next>>): Stream<Next, Kept>;
  /**
   * Replaces each value by the result of an asynchronous call. Several calls run at once, and the values keep their order. Only an
   * unbranched chain of `from`, `filter`, `map`, `flatMap`, `keyBy`, `tap` and `mapAsync` may come before it.
   */
  mapAsync<Next>(
    call: ((value: Value, context: CallContext) => Next) & Defined<Awaited<NoInfer<Next>>>,
    options?: CallOptions,
  ): Stream<Awaited<Next>, Kept>;
  /** Calls a function with each value, and passes the value on. After a failure or a crash, it may get a value again. */
  tap<Result>(look: Of<Value, Result & Sync<Result>>): Stream<Value, Kept>;
  /** Replaces each value by any number of values. */
  flatMap<Next>(expand: Of<Value, Iterable<Next> & object>): Stream<Next, Kept>;
  /** Gives each value a new key. */
  keyBy(key: Of<Value, string | number>): Stream<Value, Kept>;
  /**
   * Keeps a running total for each key, and emits it after each value.
   *
   * The total has the newest time that its key has seen. Each key begins with a deep copy of `seed`, unless that is frozen at every
   * level. A seed with private members is refused. If an event fails, `add` may run again for its key's earlier values in the batch,
   * but only for a total with 128 or more members and items.
   */
  scan<Total>(add: Add<Total, Value>, seed: Total, options?: Expiring): Stream<Total, Kept>;
  /** Drops the duplicates among a key's values. */
  dedupe(options?: DedupeOptions<Value>): Stream<Value, Kept>;
  /** Passes on the values of this stream and of the others. */
  merge<Others extends readonly Other[]>(
    ...others: Others
  ): Stream<Value | ValueIn<Others[number]>, Kept | KeptIn<Others[number]>>;
  /**
   * Aggregates each key's values of the last `sizeMs`, and emits whenever a value enters or leaves. Continue with `aggregate`.
   *
   * At equal times, old values leave first. A late value that is still inside counts at once, and leaves by its own time. An older one
   * is discarded, unless the results go only to `keep`, and pass no `filter` with `deletes: false`. The step's default name is
   * `sliding`.
   */
  window(
    kind: { readonly sliding: { readonly sizeMs: number } },
    options?: Named,
  ): GroupedStream<Value, SlidingResult, Kept>;
  /** Groups each key's values into sessions. Continue with `aggregate` or `reduce`. */
  window(kind: { readonly session: { readonly gapMs: number } }, options: SessionOptions): WindowedStream<Value, Kept>;
  /** Groups each key's values into windows of event time. Continue with `aggregate` or `reduce`. */
  window(kind: WindowKind<Value>, options?: WindowOptions): WindowedStream<Value, Kept>;
  /**
   * Treats the stream as a table: a value replaces its key's row, and `null` deletes it. Continue with `aggregate`.
   *
   * A change emits for the old group first, and then for the new one. An empty group emits its zero, but is no row of a later
   * `groupBy`. A result has the newest time that the step has seen. After a
   * deletion, older values of that key are ignored for a day by the system clock. `erase` deletes the key's row, whose group then
   * emits its new totals, and also the group of that name. The rows of an erased group count again when they next change.
   * @param by  returns a row's group, or `null` for none
   */
  groupBy(
    by: Of<NonNullable<Value>, string | number | null | undefined>,
    options?: Named,
  ): GroupedStream<NonNullable<Value>, { key: string; partial?: true }, Kept>;
  /** Pairs the values of two streams that have the same key and are close in time. */
  join<Right, Also = never, Alone extends Unmatched = 'none'>(
    other: Other<Right, Also>,
    options: JoinOptions<Alone>,
  ): Stream<
    {
      left: Value | (Alone extends 'right' | 'both' ? null : never);
      right: Right | (Alone extends 'left' | 'both' ? null : never);
    },
    Kept | Also
  >;
  /** Pairs each value with the row that its key had at its time, or with `null`. The table's values are the rows, and `null` deletes one. */
  lookup<Row, Also = never>(
    table: Other<Row, Also>,
    options?: LookupOptions<Value>,
  ): Stream<{ left: Value; right: NonNullable<Row> | null }, Kept | Also>;
  /**
   * Emits a key's latest values of both streams after each change. A side is `null` before its first value, and `null` deletes it.
   *
   * Each pair has the newest time that its key has seen.
   *
   * A key that is deleted on both sides leaves the later tables, and older values are ignored for a day.
   */
  combineLatest<Right, Also = never>(
    other: Other<Right, Also>,
    options?: Expiring,
  ): Stream<{ left: NonNullable<Value> | null; right: NonNullable<Right> | null }, Kept | Also>;
  /** Calls your functions with a key's state, for its values and timers in the order of their times. */
  process<State = unknown, OfValue = never, OfTimer = OfValue>(
    processor: Processor<Value, State, OfValue, OfTimer>,
  ): Stream<OfValue | OfTimer, Kept>;
  /**
   * Writes the values to a topic, and returns this stream.
   *
   * A Kafka client's record is written as it came if it has passed only `filter`, `tap`, `keyBy`, `merge`, `dedupe`, or a `map` that
   * returns its argument. It gains `ce_` headers with the input's id, type, source and time, and its timestamp is the time of writing.
   * The output of a schema is written as JSON.
   */
  to<Topic extends TopicRef, Tombstones extends boolean = false>(
    topic: Topic & Accepts<Topic, NoInfer<Tombstones> extends true ? Exclude<Value, null> : Value>,
    options?: ToOptions<Value, Tombstones>,
  ): Stream<Value, Kept>;
  /** Keeps each key's latest value in a table with this name, which the stream's `kept` returns. A stream may have any number of those. */
  keep<const Options extends KeepOptions & { readonly name: string }>(
    options: Options & { readonly [_ in Exclude<keyof Options, keyof KeepOptions>]: never },
  ): Stream<
    Value,
    Kept | NamedTable<Options['name'], NonNullable<Value>, 'historyMs' extends keyof Options ? true : false>
  >;
  /** A `keep` without a name, after one with a name. */
  keep<Earlier>(
    this: Other<unknown, Earlier> & IfNamed<Earlier, unknown, never>,
    options?: Omit<KeepOptions, 'name'>,
  ): Stream<Value, NonNullable<Value> | Extract<Earlier, NamedTable>>;
  /**
   * Keeps each key's value with the latest time, for `stateOf`, `states`, `stateOf$` and `states$`. `null` deletes it. Returns this stream.
   *
   * For a day after a `null`, by the system clock, older values of that key are ignored. `setState` replaces a value at once, and the
   * key's next value replaces that in turn, whatever its time.
   */
  keep(options?: Omit<KeepOptions, 'name'>): Stream<Value, NonNullable<Value>>;
}

/** The options of `keep`. */
export interface KeepOptions {
  /** The name of the table, and of the step. */
  readonly name?: string | undefined;
  /**
   * Deletes a key's latest value once it is this old, in event time. Default: never.
   *
   * The row then also leaves a `groupBy` or a `to` with `tombstones` that is chained to this step.
   */
  readonly ttlMs?: number | undefined;
  /**
   * Behind a window: also holds the result of each window for `historyOf`, until event time is this far past its end.
   *
   * A newer result of a window replaces the earlier one, and `null` from a `map` removes it. `ttlMs` and `setState` change only the
   * latest value. If a deploy adds this option, the history begins with the next result, and a backfill adds the earlier ones. A
   * changed time also applies to the stored results. If you remove the option or import a table, those results stay until an erase or
   * a reprocess.
   */
  readonly historyMs?: number | undefined;
}

/** Only for the compiler: a member of a stream's `Kept` that stands for a `keep` with a name. */
export type NamedTable<Name extends string = string, Value = unknown, HasHistory extends boolean = boolean> = {
  readonly '~name': Name;
  readonly '~value': Value;
  readonly '~hasHistory': HasHistory;
};

type TableNamed<Table, Name> =
  Table extends NamedTable<infer Own, infer Value, infer HasHistory>
    ? Name extends Own
      ? KeptTable<Value, HasHistory>
      : never
    : never;

/** The tables of a stream. Without a type for any of them, `kept` takes any name. */
export interface Tables<Table extends NamedTable> {
  /**
   * Returns a `keep` with a name, for `stateOf`, `states`, `stateOf$`, `states$`, `historyOf` and `setState`.
   * @throws RangeError if the stream has none with that name
   */
  kept<Name extends [Table] extends [never] ? string : Table['~name']>(
    name: Name,
  ): [Table] extends [never] ? KeptTable : TableNamed<Table, Name>;
}

type IfNamed<Kept, Then, Else> = unknown extends Kept
  ? Else
  : [Extract<Kept, NamedTable>] extends [never]
    ? Else
    : Then;

type OrUnknown<Kept> = [Kept] extends [never] ? unknown : Kept;

/** A stream, with the types of what it keeps. It has `kept` if its function returns a branch with a named table. */
export type DefinedPipeline<Kept> = PipelineDefinition<OrUnknown<Exclude<Kept, NamedTable>>> &
  IfNamed<Kept, Tables<Extract<Kept, NamedTable>>, unknown>;

/** What `definePipeline` returns. Pass it to `defineApp` in `handlers`, and to `stateOf` or `states$` to read what it keeps. */
export interface PipelineDefinition<Kept = unknown> extends Plugin {
  /** Only for the compiler. */
  readonly '~kept'?: Kept;
}

/** Where the steps of a stream run. */
export interface PipelineOptions {
  /** How many worker threads share its partitions. Default 0: the app's thread runs its steps. Its entry in `pipelines` overrides this. */
  readonly threads?: number | undefined;
  /** `import.meta.url` of the module that exports the stream. Threads need it, unless the rc file lists that module by its path. */
  readonly file?: string | URL | undefined;
}
