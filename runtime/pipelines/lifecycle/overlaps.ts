/**
 * Says which long operations on the pipelines may overlap. `PipelineLock` acts on it.
 *
 * A row is the operation that begins, and a column is what is under way. A cell applies only if the two have a pipeline in common:
 * a redrive, a backfill and what is unfinished concern one pipeline, and all others concern all.
 */

/** Each with its name in messages. */
export const OPERATIONS = {
  reload: 'a reload',
  erase: 'an erase',
  reprocess: 'a reprocess',
  /** Finishes an erase or a reprocess that was decided before a crash, or by another process. */
  completion: 'a completion',
  growth: 'a growth',
  seek: 'a seek',
  /** Stops the pipelines for `events move`, which leaves them `held`. */
  move: 'a move',
  /** The whole command `events move`. */
  copy: 'the copy of a move',
  redrive: 'a redrive',
  /** Lists dead letters. It reads them as a redrive does, and writes nothing. */
  dryRedrive: 'a dry run of a redrive',
  /** The computing, which writes to no topic. */
  backfill: 'a backfill',
  /** Replaces a stream's state with that of its backfill. */
  switch: 'a backfill',
  /** Rewrites one pipeline's stored data into today's form. */
  conversion: 'a conversion',
  dryRun: 'a dry run',
  /** Anything short that needs the set of pipelines to stay as it is, such as the handover of a generator. */
  chore: 'a chore',
} as const;

export type Operation = keyof typeof OPERATIONS;
/** These outlast the call that has begun them, and also a restart. So nothing can wait for them. */
export type Unfinished = 'held' | 'unreprocessed' | 'conversion';

/**
 * - `wait`: it begins when the other has ended.
 * - `refuse`: it throws, and names the other.
 * - `abort`: it ends the other, and then begins.
 * - `allow`: both run.
 */
export type Verdict = 'wait' | 'refuse' | 'abort' | 'allow';

// biome-ignore format: the head of the table
const COLUMNS = [
  'reload', 'erase', 'reprocess', 'completion', 'growth', 'seek', 'move', 'copy', 'redrive', 'dryRedrive', 'backfill', 'switch', 'dryRun',
  'chore', 'held', 'unreprocessed', 'conversion',
] as const;

/** Only a backfill can be ended without a trace. */
type Cell<Column> = Column extends Unfinished
  ? 'refuse' | 'allow'
  : Column extends 'backfill'
    ? Verdict
    : Exclude<Verdict, 'abort'>;
type Cells<Columns> = { readonly [At in keyof Columns]: Cell<Columns[At]> };
/** Never, unless each operation has its column. */
type Row = Operation | Unfinished extends (typeof COLUMNS)[number] ? Cells<typeof COLUMNS> : never;

const [W, R, A, _] = ['wait', 'refuse', 'abort', 'allow'] as const;

/**
 * Operations that stop or replace parts of a pipeline take turns. The other cells have these reasons:
 *
 * - A second reload is refused, because its configuration may be outdated by its turn.
 * - An erase and a reprocess delete what a redrive has read, or a copy has written. Those would bring it back.
 * - A backfill takes long, so it gives way to whatever changes the events that it reads, or the state that it replaces.
 * - `held` pipelines must not write after their last copy.
 * - An `unreprocessed` pipeline is stopped, so it can take part in nothing. A reload may have to repair it, and reprocessing.ts refuses
 *   a second reprocess, because only its plan knows which pipelines that covers.
 * - Until a conversion is done, its pipeline's data is in places that only the conversion knows.
 */
// biome-ignore format: a table
const TABLE: Readonly<Record<Operation, Row>> = {
  //           rel era rep com gro see mov cop red drd bac swi dry cho hel unr con
  reload:     [R,  W,  W,  W,  W,  W,  W,  _,  _,  _,  A,  W,  W,  W,  R,  _,  _],
  erase:      [W,  W,  W,  W,  W,  W,  W,  R,  R,  R,  A,  W,  W,  W,  R,  R,  R],
  reprocess:  [W,  W,  W,  W,  W,  W,  W,  R,  R,  R,  A,  W,  W,  W,  R,  _,  R],
  completion: [W,  W,  W,  W,  W,  W,  W,  R,  R,  R,  A,  W,  W,  W,  _,  _,  _],
  growth:     [W,  W,  W,  W,  W,  W,  W,  _,  _,  _,  A,  W,  W,  W,  R,  _,  _],
  seek:       [W,  W,  W,  W,  W,  W,  W,  _,  _,  _,  A,  W,  W,  W,  _,  _,  _],
  move:       [W,  W,  W,  W,  W,  W,  W,  _,  _,  _,  A,  W,  W,  W,  _,  R,  R],
  copy:       [_,  W,  W,  W,  _,  _,  _,  _,  _,  _,  _,  _,  _,  _,  _,  _,  _],
  redrive:    [_,  R,  R,  R,  _,  _,  _,  _,  R,  R,  _,  _,  _,  _,  R,  _,  R],
  dryRedrive: [_,  R,  R,  R,  _,  _,  _,  _,  R,  R,  _,  _,  _,  _,  _,  _,  _],
  backfill:   [W,  W,  W,  W,  W,  W,  W,  _,  _,  _,  _,  W,  W,  W,  R,  R,  R],
  switch:     [W,  W,  W,  W,  W,  W,  W,  _,  _,  _,  _,  W,  W,  W,  _,  _,  _],
  conversion: [_,  _,  _,  _,  _,  _,  _,  _,  _,  _,  _,  _,  _,  _,  R,  _,  _],
  dryRun:     [W,  W,  W,  W,  W,  W,  W,  _,  _,  _,  _,  W,  W,  W,  _,  _,  R],
  chore:      [W,  W,  W,  W,  W,  W,  W,  _,  _,  _,  _,  W,  W,  W,  _,  _,  _],
};

export function verdictOf(beginning: Operation, underWay: Operation | Unfinished): Verdict {
  return TABLE[beginning][COLUMNS.indexOf(underWay)] as Verdict;
}
