/**
 * A story says what happens to one definition: which events arrive in which order, and what is deployed. It is plain JSON, so a failure
 * can be shrunk, printed and replayed. Its times are seconds since `START_MS`, and no two events have the same time.
 */

/** Two minutes before February begins in Berlin. */
export const START_MS = Date.UTC(2024, 0, 31, 22, 58);
export const msOf = (second: number): number => START_MS + second * 1000;

/** `hits` are facts. `rows` replace each other, and null deletes one. */
export type Topic = 'hits' | 'rows';

/** Every step passes on values of this shape, so any step can follow any other. */
export interface Value {
  readonly amount: number;
  readonly user?: string | undefined;
  /** A checksum of the order in which a step has got its values. */
  readonly trail?: number;
  readonly [field: string]: unknown;
}

export interface Event {
  readonly topic: Topic;
  readonly key: string;
  readonly second: number;
  readonly value: Value | null;
  /** Its sender gives it no time, so `second` is when it is sent. */
  readonly isUntimed?: true;
}

export type Kind =
  | { readonly tumbling: { readonly sizeMs: number } }
  | { readonly hopping: { readonly sizeMs: number; readonly everyMs: number } }
  | { readonly days: { readonly timezone: 'Europe/Berlin' } }
  | { readonly sliding: { readonly sizeMs: number } }
  | { readonly session: { readonly gapMs: number } };

/** The aggregates beside the sum `amount`. `reduce` replaces them all. */
export type Rule = 'count' | 'large' | 'max' | 'mean' | 'first' | 'last' | 'distinct' | 'top' | 'reduce';

export interface WindowStep {
  readonly type: 'window';
  readonly name: string;
  readonly kind: Kind;
  readonly early: boolean;
  readonly rules: readonly Rule[];
}

/**
 * The other side of a `join`, a `lookup` or a `combineLatest` is `rows`, and that of a `merge` is `hits`. `expire` is a `keep` with
 * `ttlMs`, and `wrap` a `map` whose function would make a value of a null.
 */
export type Step =
  | WindowStep
  | { readonly type: 'groupBy'; readonly name: string; readonly rules: readonly Rule[] }
  | { readonly type: 'scan' | 'process' | 'join' | 'lookup' | 'combineLatest'; readonly name: string }
  | { readonly type: 'dedupe' | 'merge' | 'expire'; readonly name: string }
  | { readonly type: 'filter'; readonly deletes: boolean; readonly isDefault: boolean }
  | { readonly type: 'map'; readonly factor: number }
  | { readonly type: 'keyBy'; readonly by: 'group' | 'window' }
  | { readonly type: 'flatMap' | 'wrap' | 'to' };

/** Tables share the steps with which they begin alike. */
export interface Table {
  readonly name: string;
  readonly from: Topic;
  readonly steps: readonly Step[];
  readonly historyMs?: number | undefined;
}

export type Action =
  | { readonly type: 'restart' | 'redrive' }
  /** With `isBeside`, it begins first, and the events arrive while it runs. */
  | { readonly type: 'backfill'; readonly table?: string; readonly isBeside?: boolean }
  | { readonly type: 'deploy'; readonly tables: readonly Table[] };

export interface Move {
  /** The system clock first runs to this time. */
  readonly second: number;
  /** In the order of their arrival. */
  readonly events: readonly Event[];
  /** The definition is paused while they arrive, and until a restart or a deploy is over. */
  readonly isBacklog: boolean;
  /** It follows the events. */
  readonly action?: Action | undefined;
}

export interface Story {
  readonly partitions: number;
  /** Of `hits`. */
  readonly retentionMs: number | null;
  /** Whether `rows` is. */
  readonly isCompacted: boolean;
  /** Its one table is written as the operators of an rc file. */
  readonly isConfigured?: boolean;
  readonly tables: readonly Table[];
  readonly moves: readonly Move[];
}

/** The user's functions, which the definition and the query both call. */
export const USER = {
  accepts: (value: Value | null): boolean => value === null || value.amount % 3 !== 0,
  scaled: (value: Value | null, factor: number): Value | null => value && { ...value, amount: value.amount * factor },
  wrapped: (value: Value | null): Value => ({ ...value, amount: (value?.amount ?? 0) + 1 }),
  copies: (value: Value): readonly Value[] => [value, { ...value, amount: 1 }].slice(0, value.amount % 3),
  groupOf: ({ user, amount }: Value): string => user ?? `g${amount % 2}`,
  isLarge: ({ amount }: Value): boolean => amount > 10,
  add: (total: Value, { amount }: Value): Value => ({
    amount: total.amount + amount,
    trail: ((total.trail ?? 0) * 31 + amount) % 9973,
  }),
  paired: (left: Value | null, right: Value | null): Value => ({
    amount: (left?.amount ?? 0) + 100 * (right?.amount ?? 0),
    ...(left?.user !== undefined && { user: left.user }),
  }),
};

export const NOTHING: Value = { amount: 0, trail: 0 };
export const JOIN_WITHIN_MS = 8000;
/** After so long without a value, `process` emits `NOTHING`, and begins again. */
export const QUIET_MS = 12_000;

export const TTL_MS = 25_000;

export const isFixed = (step: Step): step is WindowStep =>
  step.type === 'window' && !('sliding' in step.kind || 'session' in step.kind);

export const readsRows = ({ from, steps }: Table): boolean =>
  from === 'rows' || steps.some(({ type }) => ['join', 'lookup', 'combineLatest'].includes(type));

export const reads = (table: Table, topic: Topic): boolean =>
  topic === 'rows' ? readsRows(table) : table.from === topic || table.steps.some(({ type }) => type === 'merge');

export const editsFunction = (old: Table, table: Table): boolean =>
  table.steps.some((step, at) => step.type === 'map' && JSON.stringify(step) !== JSON.stringify(old.steps[at]));

function tableLine({ name, from, steps, historyMs }: Table): string {
  const calls = steps.map(({ type, ...options }) => `.${type}(${JSON.stringify(options).slice(1, -1)})`);
  return `    from(${from})${calls.join('')}.keep(${name}${historyMs ? `, historyMs: ${historyMs}` : ''})`.replaceAll(
    '"',
    '',
  );
}

function moveLines({ second, events, isBacklog, action }: Move): readonly string[] {
  const sent = events.map(({ topic, key, second, value, isUntimed }) => {
    return `    ${topic} ${key} at ${second}${isUntimed ? ' (filled in)' : ''}: ${value && `${value.amount} ${value.user}`}`;
  });
  const table =
    action?.type === 'backfill' ? `${action.table ?? ''}${action.isBeside ? ' beside those events' : ''}` : '';
  const deployed = action?.type === 'deploy' ? action.tables.map(tableLine) : [];
  return [
    `  second ${second}${isBacklog ? ', paused' : ''}`,
    ...sent,
    ...(action ? [`  ${action.type} ${table}`] : []),
    ...deployed,
  ];
}

export function tell({ tables, moves, ...topics }: Story): string {
  return [`  start with ${JSON.stringify(topics)}`, ...tables.map(tableLine), ...moves.flatMap(moveLines)].join('\n');
}
