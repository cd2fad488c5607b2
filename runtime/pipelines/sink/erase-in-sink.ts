/**
 * One pipeline's part of an erase: drops the keys' events from the scheduler, and commits their offsets with tombstones for all that the
 * keys have stored. A search of the store takes many short rounds. It repeats searches until one finds nothing, because a commit that was on
 * its way may add more.
 */

import type { Delivery, EmittedEvent } from '../../../core/events/contracts.ts';
import type { StateView } from '../../../core/events/entries/state-view.ts';
import type { KeySelection } from '../../../core/events/envelope/key-selection.ts';
import { ROUND_KEYS_MAX, TombstoneScan } from '../../../core/events/erase/erased-records.ts';
import type { Backlog } from '../../../core/events/scheduling/fair/backlog.ts';
import type { DroppedEvent } from '../../../core/events/scheduling/scheduler.ts';
import { deliveryIn, type StoreRecord, type WaitingEvent } from '../../../core/events/state/record-format.ts';
import { isTaskNote, valueIn } from '../../../core/events/tasks/task-record.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import { takeTurn } from '../../kit/take-turn.ts';
import type { Runner } from '../base/handler/handler-runner.ts';
import { removalOf } from '../base/state/pipeline-store.ts';
import { type Commits, type RecordsCommit, type RecordWriter, writerFor } from '../event-path/commit/commit.ts';
import type { EntryEraser } from '../event-path/driver.ts';
import type { Fates } from '../event-path/fates.ts';
import type { Intake } from '../event-path/intake/intake.ts';

/** Tombstones in one commit, unless the topic takes fewer at once. */
const TOMBSTONES_MAX = 500;
/** Events of the backlog in one round. */
const BACKLOG_MAX = 20_000;
/** Refused commits. A partition that moves causes one. */
const REFUSALS_MAX = 10;

/** The offsets of the events that the scheduler has dropped, and tombstones, for the partition that runs them. */
interface Erased {
  readonly partition: number;
  readonly settles: readonly Delivery[];
  readonly tombstones: readonly StoreRecord[];
}

/** What the handler's view emits for an erased request. */
interface Withdrawal {
  readonly partition: number;
  readonly emitted: EmittedEvent;
}

interface Search {
  /** Null before its first round. */
  scan: TombstoneScan | null;
  hasFound: boolean;
  /** `intake.loads` at its start. */
  loads?: number;
}

interface EraseParts {
  readonly intake: Pick<Intake, 'scheduler' | 'store' | 'feed' | 'partitionOf' | 'loaded' | 'loads'>;
  readonly runner: Pick<Runner, 'recall' | 'abort'>;
  readonly eraseEntries: EntryEraser | undefined;
  readonly fates: Pick<Fates, 'commitResult'>;
  readonly commits: Commits;
  readonly view: StateView | undefined;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly onDropped: (deliveries: readonly Delivery[]) => void;
  /** Lets the sink act, and resolves at its next change. */
  readonly nextChange: () => Promise<void>;
}

/** @throws Error if its commits keep being refused */
export async function eraseInSink(keys: KeySelection, parts: EraseParts): Promise<void> {
  const { intake, eraseEntries, fates, commits, signal, nextChange } = parts;
  const { mirror } = intake.store;
  let [pending, refusals] = [0, 0];
  const onSettled = (isCommitted: boolean): void => {
    pending -= 1;
    if (!isCommitted) refusals += 1;
  };
  let search: Search = { scan: null, hasFound: false };
  while (!signal.aborted) {
    if (refusals > REFUSALS_MAX) throw new Error(`topic ${intake.store.topic.name} refuses the erase: see the log`);
    await intake.loaded();
    await mirror.whenReady(() => {});
    const round = mirror.attempt(() => drop(keys, search, parts));
    if (round === undefined) {
      search.scan = null;
      continue;
    }
    const { erased, withdrawals, isBusy } = round;
    // Commit the withdrawals before the erase. In the other order, a crash in between would lose them.
    for (const one of withdrawals) commits.add(commitOfWithdrawal(one));
    for (const part of partsOf(erased, intake.store.topic.own.current?.batchMax ?? Infinity)) {
      pending += 1;
      commits.add(
        commitOf(part, (isCommitted) => {
          for (const one of part.tombstones) if (one.type === 'key') intake.store.keys.settle(one.key);
          onSettled(isCommitted);
        }),
      );
    }
    search.hasFound ||= isBusy || pending > 0;
    const isClean = search.scan?.isDone === true && !search.hasFound;
    if (search.scan?.isDone) search = { scan: null, hasFound: false };
    const outcome = isClean ? await eraseEntries?.() : null;
    if (outcome != null) {
      pending += 1;
      fates.commitResult(outcome, onSettled);
    }
    if (pending === 0 && isClean) return;
    do await (pending > 0 || isBusy ? nextChange() : takeTurn(parts.clock));
    while (pending > 0 && !signal.aborted);
  }
}

/** @returns what to commit, by partition, because one that moves fails its whole commit */
function drop(keys: KeySelection, search: Search, { intake, runner, view, onDropped }: EraseParts) {
  const { scheduler, store, feed } = intake;
  const { prefix, listed } = keys;
  const isOwn = (home: number): boolean => intake.partitionOf(home) !== null;
  // It starts over once the store is rebuilt, or partitions have arrived.
  const scan = store.mirror.read((records) =>
    search.scan?.records === records && search.loads === intake.loads ? search.scan : new TombstoneScan(records, keys),
  );
  const isFirst = scan !== search.scan;
  search.scan = scan;
  search.loads = intake.loads;
  const keysWith = (kind: 'delayed' | 'ranked'): Iterable<string> =>
    prefix === null ? listed : store.mirror.read((records) => records.waitingKeys(kind, prefix, isOwn, ROUND_KEYS_MAX));
  for (const key of isFirst ? keysWith('delayed') : []) feed.loadDelayedOf(key, () => true);
  const tombstones = store.mirror.read(() => scan.nextRound(isOwn));
  const backlog = isFirst ? takeBacklog(keysWith('ranked'), feed.backlog) : [];
  const { dropped: held, isBusy } = scheduler.dropKeys(keys);
  const dropped = [...held, ...backlog];
  if (dropped.length > 0) {
    runner.recall();
    runner.abort(({ status }) => status === 'revoked', 'its key was erased');
  }
  onDropped(dropped.map(({ delivery }) => delivery));
  // A result that is still to be committed may write a note again.
  const records = tombstones.filter(({ type }) => type === 'key' || !isBusy);
  const withdrawals = withdrawalsFor(records, intake, view);
  const homes = records.flatMap(({ partition }) => intake.partitionOf(partition) ?? []);
  const erased = [...new Set([...dropped.map(({ partition }) => partition), ...homes])].map((partition): Erased => {
    const events = dropped.filter((event) => event.partition === partition);
    const waiting =
      store.kind === 'durable' ? events.flatMap(({ stored }) => (stored === null ? [] : removalOf(stored))) : [];
    const own = records.filter((record) => intake.partitionOf(record.partition) === partition);
    // Otherwise a timer that keeps setting itself would always be ahead of the tombstone.
    for (const record of own) if (record.type === 'key') store.keys.stage(record.key, null);
    const settles = events.flatMap(({ hasCredit, delivery }) => (hasCredit ? delivery : []));
    return { partition, settles, tombstones: [...waiting, ...own] };
  });
  // An event that a seek has cleared stays in its pack until it is swept.
  return { erased, withdrawals, isBusy: isBusy || feed.backlog.isSweeping };
}

function withdrawalsFor(
  tombstones: readonly StoreRecord[],
  intake: EraseParts['intake'],
  view?: StateView,
): Withdrawal[] {
  return tombstones.flatMap((one) => {
    if (view?.onErasedRequest === undefined || one.type !== 'note' || !isTaskNote(one.name)) return [];
    const task = intake.store.mirror.read((records) => records.task(one.name));
    const emitted = task?.request && view.onErasedRequest(valueIn(task.data));
    return emitted ? { partition: intake.partitionOf(one.partition) ?? one.partition, emitted } : [];
  });
}

/** If it is refused, as for a removed topic, that is logged, and the erase continues. */
function commitOfWithdrawal({ partition, emitted }: Withdrawal): RecordsCommit {
  const writer = writerFor([], partition);
  const what = "withdrawing an erased key's request";
  return { type: 'records', what, partition, events: [], result: { events: [emitted] }, writer, isRetried: false };
}

/** Takes one round of the keys' events that are only in the store, so that they never start. */
function takeBacklog(keys: Iterable<string>, backlog: Backlog): DroppedEvent[] {
  const events: WaitingEvent[] = [];
  for (const key of backlog.size === 0 ? [] : keys) {
    for (const event of backlog.eventsOf(key, BACKLOG_MAX - events.length)) events.push(event);
    if (events.length === BACKLOG_MAX) break;
  }
  for (const { stored } of events) backlog.take(stored);
  return events.map((event) => ({ ...event, delivery: deliveryIn(event.stored.text ?? ''), hasCredit: false }));
}

function commitOf({ partition, settles, tombstones }: Erased, onSettled: RecordsCommit['onSettled']): RecordsCommit {
  const writer: RecordWriter = {
    countOf: () => tombstones.length,
    addRecords(_, draft) {
      draft.guards.add(partition);
      draft.settles.push(...settles);
      for (const tombstone of tombstones) draft.add(tombstone);
    },
  };
  return { type: 'records', what: 'an erase', events: [], result: {}, writer, isRetried: true, onSettled };
}

function* partsOf(erased: readonly Erased[], batchMax: number): Generator<Erased> {
  // The store may add records for a key that has several.
  const max = Math.min(TOMBSTONES_MAX, Math.ceil(batchMax / 4));
  for (const { partition, settles, tombstones } of erased) {
    for (let at = 0; at < Math.max(settles.length, tombstones.length); at += max)
      yield { partition, settles: settles.slice(at, at + max), tombstones: tombstones.slice(at, at + max) };
  }
}
