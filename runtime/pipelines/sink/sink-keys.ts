/** What callers can do with single keys of a running sink: ask about them, release them, cancel their events, and erase them. */

import type { Delivery } from '../../../core/events/contracts.ts';
import { type CloudEvent, keyOf } from '../../../core/events/envelope/envelope.ts';
import type { KeySelection } from '../../../core/events/envelope/key-selection.ts';
import { type Reply, refusal } from '../../../core/events/results/reply.ts';
import type { CancelSelection } from '../../../core/events/scheduling/cancel-marks.ts';
import type { ParkedSelection } from '../../../core/events/scheduling/parked-events.ts';
import type { TaskStage } from '../../../core/hooks/key-access.ts';
import { IS_IN_BACKOFF, IS_TASK_UNCERTAIN, TASK_STAGE } from '../base/handler/key-reads.ts';
import type { EntryEraser } from '../event-path/driver.ts';
import type { ReleaseMode } from '../event-path/fates.ts';
import { hasBackoff, isTaskUncertain, stageOf } from '../tasks/task-stage.ts';
import { eraseInSink } from './erase-in-sink.ts';
import type { SinkLoop } from './sink-loop.ts';
import type { SinkParts, SinkState } from './sink-parts.ts';
import type { SinkReport } from './sink-status.ts';

type ReportingSink = SinkState & { readonly report: SinkReport };

export class SinkKeys {
  readonly #sink: ReportingSink;
  readonly #parts: SinkParts;
  readonly #loop: SinkLoop;
  #erasedCount = 0;

  constructor(sink: ReportingSink, parts: SinkParts, loop: SinkLoop) {
    this.#sink = sink;
    this.#parts = parts;
    this.#loop = loop;
    this.#serveHandler();
  }

  /** Responds to what the handler's calls ask about their keys. */
  #serveHandler(): void {
    const { runner, view, seams } = this.#parts.options;
    const { tasks: sent, main } = runner;
    const { mirror, keys } = this.#parts.intake.store;
    if (main !== undefined) this.#parts.entries.serve(main, view);
    main?.serve(TASK_STAGE, ({ key, name }) => mirror.whenReady(() => this.stageOf(key, name)));
    main?.serve(IS_IN_BACKOFF, (task) =>
      mirror.whenReady(() => hasBackoff(this.#parts.intake, task, seams.clock.now())),
    );
    main?.serve(IS_TASK_UNCERTAIN, ({ key, name }) =>
      mirror.whenReady(() => this.#parts.tasks && isTaskUncertain(this.#parts.tasks, this.#parts.intake, key, name)),
    );
    if (sent) sent.isLatest = (key, record) => mirror.attempt(() => keys.latest(key)) === record;
  }

  /**
   * Tells the task bars and the readers of a key when its events arrive and finish. They cannot learn that from the store, because it
   * changes no record.
   */
  follow(): void {
    const { intake, bars } = this.#parts;
    const { topic, store } = intake;
    const onPublished = (events: readonly CloudEvent[]): void => {
      for (const event of events) {
        const key = keyOf(event);
        if (key === null) continue;
        bars.onPublished(key, event);
        store.touch(key, 'published');
      }
    };
    topic.listeners.add(onPublished);
    intake.scheduler.onFinished = ({ delivery }) => this.#onFinished(delivery);
    this.#sink.closing.addEventListener('abort', () => {
      topic.listeners.delete(onPublished);
      intake.scheduler.onFinished = null;
    });
  }

  #onFinished(delivery: Delivery): void {
    const { key } = delivery;
    if (key === null) return;
    this.#parts.bars.onFinished(key);
    this.#parts.runs?.decisions.onFinished(delivery);
    this.#parts.intake.store.touch(key, 'finished');
  }

  /** Releases poison events, so that the events behind them continue. @returns how many matched, once that is committed */
  async release(selection: ParkedSelection, mode: ReleaseMode): Promise<number> {
    this.#parts.intake.dropReassigned();
    let over = 0;
    const count = this.#parts.fates.release(selection, mode, () => (over += 1));
    this.#parts.intake.guard?.onReleased();
    this.#loop.onChange();
    await this.#loop.until(() => mode === 'retry' || over === count);
    return count;
  }

  /** Cancels a key's events. @returns how many were in memory, once the cancel is durable; null if it cannot cancel now, and has done nothing */
  async cancel(selection: CancelSelection): Promise<number | null> {
    const { intake, cancels } = this.#parts;
    if (intake.halted !== null) throw intake.halted;
    const ends = this.#sink.isRunning ? await cancels.ends() : null;
    if (ends === null || !this.#sink.isRunning) return null;
    const outcomes: boolean[] = [];
    const count = intake.store.mirror.attempt(() =>
      cancels.cancel(selection, ends, (isCommitted) => outcomes.push(isCommitted)),
    );
    if (count === undefined) return null;
    await this.#loop.until(() => outcomes.length > 0);
    if (outcomes[0] === true) return count;
    throw new Error(
      'the cancel was not stored, because the pipeline was closed or its commit was refused: see the log',
    );
  }

  /** The committed reply to a request with `onDuplicate`; null if this process knows none. */
  earlierReply(replyId: string): Reply | null {
    return this.#parts.intake.store.mirror.attempt(() => this.#parts.duplicates.replyTo(replyId)) ?? null;
  }

  hasReplied(replyId: string): boolean {
    return this.#parts.intake.store.mirror.attempt(() => this.#parts.duplicates.hasReplied(replyId)) ?? false;
  }

  stageOf(key: string, name: string): TaskStage {
    return this.#parts.tasks === null ? 'waiting' : stageOf(this.#parts.tasks, this.#parts.intake, key, name);
  }

  /** Ends the events of these keys, and deletes their records. Close the intake's gate first. Resolves early on closing. */
  async erase(keys: KeySelection): Promise<void> {
    const { tasks, intake, fates, committer, disk, options } = this.#parts;
    const nextChange = (): Promise<void> => {
      this.#loop.onChange();
      return this.#loop.nextChange();
    };
    const onDropped = (deliveries: readonly Delivery[]): void => this.onErased(deliveries);
    const parts = { ...options, fates, commits: committer, clock: options.seams.clock, onDropped, nextChange };
    const erase = (eraseEntries?: EntryEraser) => eraseInSink(keys, { ...parts, eraseEntries });
    tasks?.onErasing(keys);
    const liftLimit = committer.patience.limit({ late: AbortSignal.abort(), keys });
    try {
      await (this.#sink.driver.whileErasing?.(keys, erase) ?? erase());
      if (intake.halted !== null) throw intake.halted;
      this.#parts.options.replies.onErased(keys);
      this.#sink.report.eraseMessages();
    } finally {
      liftLimit();
      disk.room.forget();
      tasks?.onErasing(null);
      this.#loop.onChange();
    }
  }

  /** Returns how many events were erased since the last call. */
  takeErasedCount(): number {
    const count = this.#erasedCount;
    this.#erasedCount = 0;
    return count;
  }

  /** Refuses the requests among erased events. The errors don't go to the reply topic, because they would have the key there. */
  onErased(deliveries: readonly Delivery[]): void {
    this.#parts.fates.counts.skipped += deliveries.length;
    this.#erasedCount += deliveries.length;
    for (const one of deliveries) this.#onFinished(one);
    const refusals = deliveries.flatMap((one) => refusal(one, 'cancelled', 'its key was erased').replies ?? []);
    for (const reply of refusals) this.#parts.options.replies.deliver(reply);
    this.#parts.replies.refuse(refusals).catch(() => {}); // closed
  }
}
