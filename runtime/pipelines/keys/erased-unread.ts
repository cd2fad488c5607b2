/** Commits the marks by which a pipeline skips erased events of an external topic, and removes them once it has passed those. */

import type { Instant } from '../../../core/events/envelope/event-times.ts';
import type { KeySelection } from '../../../core/events/envelope/key-selection.ts';
import { hasPassed, type MarkNote } from '../../../core/events/erase/erase-marks.ts';
import type { SinkContext } from '../base/handler/sink-context.ts';
import { type Commits, writerFor } from '../event-path/commit/commit.ts';
import type { Intake } from '../event-path/intake/intake.ts';

const SWEEP_MS = 3000;
/** Not `NEVER`, with which a pipeline would wait if it may not create its state topic. */
const NEVER_MS = 253_402_300_799_999;

interface ErasedUnreadOptions extends SinkContext {
  readonly intake: Pick<Intake, 'topic' | 'subscription' | 'store' | 'gate' | 'partitions' | 'stillOwns'>;
  readonly commits: Commits;
  readonly isRunning: () => boolean;
}

export class ErasedUnread {
  readonly #options: ErasedUnreadOptions;
  #sweepAtMs = 0;
  #isSweeping = false;

  constructor(options: ErasedUnreadOptions) {
    this.#options = options;
  }

  /** Resolves once the marks are durable, and perhaps never if the sink closes. @throws Error if a commit is refused */
  async mark(keys: KeySelection): Promise<void> {
    const { intake, seams } = this.#options;
    const inputs = await intake.subscription.inputs?.ends('at brokers');
    if ((intake.topic.propagator.external ?? inputs) === undefined || intake.store.kind !== 'durable') return;
    const ends = (await this.#positions()).flatMap((now) => {
      const { partition, end, topic, topicId } = now;
      const mark = { partition, end, topic, topicId, inputs };
      return hasPassed(mark, now) ? [] : mark;
    });
    const id = `${seams.clock.now()}-${Math.floor(seams.random() * 2 ** 48).toString(36)}`;
    if (!(await this.#commit(intake.gate.marks.notesOf(id, keys, ends))))
      throw new Error(`topic ${intake.store.topic.name} refuses the erase: see the log`);
  }

  step({ elapsedMs }: Instant): void {
    if (this.#options.intake.gate.marks.isEmpty || elapsedMs < this.#sweepAtMs) return;
    this.#sweepAtMs = elapsedMs + SWEEP_MS;
    if (this.#isSweeping) return;
    this.#isSweeping = true;
    void this.#sweep()
      .catch(() => {}) // a partition has moved or is unavailable, so the next sweep does it
      .then(() => (this.#isSweeping = false));
  }

  waitMs({ elapsedMs }: Instant): number | null {
    return this.#options.intake.gate.marks.isEmpty ? null : Math.max(0, this.#sweepAtMs - elapsedMs);
  }

  async #sweep(): Promise<void> {
    const { intake, isRunning } = this.#options;
    const stillOwns = intake.stillOwns(intake.partitions);
    const positions = await this.#positions();
    // Other processes remove the ends of their partitions.
    const removals = await intake.store.query(() => intake.gate.marks.passed(positions));
    if (isRunning() && stillOwns()) await this.#commit(removals);
  }

  async #positions() {
    const { intake } = this.#options;
    const { subscription, topic } = intake;
    const asked = (subscription.hasOffsets ? intake.partitions : []).map(async (partition) => {
      const { end, unsettled, topicId } = await subscription.offsetsOf(partition);
      return { partition, end, unsettled, topic: topic.name, topicId, settled: subscription.inputs?.settled() };
    });
    return await Promise.all(asked);
  }

  /** @returns whether all were committed */
  async #commit(notes: readonly MarkNote[]): Promise<boolean> {
    const { commits, onChange } = this.#options;
    const outcomes = notes.map((note) => {
      // The offsets of the skipped events may be unsaved, and a guard commits them with the removal.
      const guard = note.text === null ? note.partition : undefined;
      const writer = writerFor([{ type: 'note', ...note, expiresMs: NEVER_MS }], guard);
      return new Promise<boolean>((onSettled) =>
        commits.add({ type: 'records', what: 'an erase', events: [], result: {}, writer, isRetried: true, onSettled }),
      );
    });
    onChange();
    return (await Promise.all(outcomes)).every(Boolean);
  }
}
