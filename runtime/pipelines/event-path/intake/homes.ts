/**
 * Gives each key one home where processes share a pipeline with state (core/events/state/key-homes.ts).
 *
 * Before a partition runs, it takes its steps of a growth. The owner of partition 0 moves the records of all partitions, because one
 * writer can keep the order of waiting events. Afterwards, an event that comes up elsewhere is forwarded to its key's home (E352).
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { timesOf } from '../../../../core/events/envelope/event-times.ts';
import { FencedError } from '../../../../core/events/results/failure.ts';
import {
  FORWARDED_MS_MAX,
  forwardedDueMs,
  type HomeNote,
  homeOf,
  isGrowing,
  nextHomeStep,
  type TopicShape,
} from '../../../../core/events/state/key-homes.ts';
import {
  ANY_SEEK,
  AS_DELAYED,
  deliveryIn,
  type WaitingEntry,
  waitingText,
} from '../../../../core/events/state/record-format.ts';
import { movesHome } from '../../../../core/events/state/stray-records.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { retry } from '../../../kit/retry.ts';
import { type Assigned, type Forward, HomeWriter, type HomeWriterOptions, withRecords } from './home-writer.ts';

const LOOK_MS = 200;
const AGAIN_MS = 1000;
/** By then the producers of all processes have learned of new partitions. */
const PRODUCERS_MS = 1500;
/** While a home has so many forwarded events to handle, further ones wait in the topic. */
const FORWARDED_MAX = 10_000;

interface HomesOptions extends HomeWriterOptions {
  /** Asks the broker. */
  readonly shape: () => Promise<TopicShape>;
  /** The partitions that run. */
  readonly loaded: Assigned;
  /** How many bytes of unread events may go to the index. */
  readonly roomBytes: () => number;
  readonly isCancelled: (delivery: Delivery) => boolean;
  readonly onStray: (delivery: Delivery, home: number) => void;
  /** `isEmptying` has become true. */
  readonly onEmptying: () => void;
}

export class Homes {
  readonly #options: HomesOptions;
  readonly #writer: HomeWriter;
  /** The number of partitions by which the running ones find a key's home. */
  #partitions: number | null = null;
  #emptying: { readonly own: Assigned; readonly partitions: number; roomBytes: number } | null = null;
  readonly #diverted: Forward[] = [];
  #doing: string | null = null;
  /** The number of partitions for which `untilGrown` has last resolved. */
  #grownTo = 0;

  constructor(options: HomesOptions) {
    this.#options = options;
    this.#writer = new HomeWriter(options);
  }

  /** What holds events up; null: nothing. */
  get holdUp(): string | null {
    return this.#writer.problem ?? this.#doing;
  }

  /** Whether all unread events go to the index, because some of them may belong before those of another partition. */
  get isEmptying(): boolean {
    return this.#emptying !== null;
  }

  /** Stops the running partitions if the topic has grown. They come back as new assignments. @returns whether it has */
  stopIfGrown(partitions: number | null): boolean {
    const { subscription, loaded } = this.#options;
    const hasGrown = partitions !== null && partitions !== this.#partitions;
    if (hasGrown) for (const partition of [...loaded.keys()]) subscription.handovers?.restart(partition);
    return hasGrown;
  }

  /** A growth shows only as a difference from the notes. So until the first note is stored, a growth would pass unnoticed. */
  async noticesGrowth(): Promise<boolean> {
    return (await this.#writer.notes()).size > 0;
  }

  /** Resolves once no key has unread events in a partition that it has left. @throws once it is closed */
  async untilGrown(partitionCount: () => number): Promise<void> {
    const { seams, signal } = this.#options;
    for (let count = partitionCount(); count !== this.#grownTo; count = partitionCount()) {
      if (isGrowing(await this.#writer.notes(), count)) await seams.clock.wait(LOOK_MS, signal);
      else this.#grownTo = count;
    }
  }

  /** Resolves with the assigned partitions that are not loaded, once they may run and the store has caught up. @throws once it is closed */
  async untilSorted(): Promise<Assigned> {
    const { subscription, loaded, seams, signal } = this.#options;
    for (;;) {
      const own = new Map([...subscription.assignments()].filter(([one, its]) => loaded.get(one) !== its));
      try {
        if (own.size > 0 && !(await this.#step(own))) continue;
        this.#doing = null;
        return own;
      } catch (error) {
        signal.throwIfAborted();
        const problem = `its keys cannot move to their partitions yet: ${String(error)}`;
        const hasMoved = error instanceof FencedError;
        if (!hasMoved && problem !== this.#doing) seams.log.warn(problem);
        if (!hasMoved) this.#doing = problem;
        await seams.clock.wait(hasMoved ? LOOK_MS : AGAIN_MS, signal);
      }
    }
  }

  /** @returns whether the partitions may run */
  async #step(own: Assigned): Promise<boolean> {
    const { store, seams, signal } = this.#options;
    const shape = await raceAbort(this.#options.shape(), signal);
    this.stopIfGrown(shape.partitions);
    await store.mirror.catchUp('takeover');
    const notes = await this.#writer.notes();
    const hasStrays =
      notes.size === 0 && !(await withRecords(this.#moves(shape, notes), this.#options.seams.clock).next()).done;
    const step = nextHomeStep({ shape, notes, own: [...own.keys()], hasStrays });
    if (step.type === 'run') {
      this.#partitions = shape.partitions;
      return true;
    }
    const chosen = new Map([...own].filter(([partition]) => step.partitions.includes(partition)));
    if (step.type === 'note') {
      await this.#writer.note(chosen, { ...shape, isSorted: step.isSorted });
      return false;
    }
    const why = `its topic has ${shape.partitions} partitions now, and it pauses while its keys move`;
    if (this.#doing === null) seams.log.warn(why);
    this.#doing = step.type === 'sort' ? why : `${why}: it waits for partitions ${step.partitions.join(', ')}`;
    if (step.type === 'wait') await seams.clock.wait(LOOK_MS, signal);
    else {
      const moved = chosen.has(0) ? await this.#writer.move(chosen, this.#moves(shape, notes)) : 0;
      if (moved > 0) seams.log.warn(`${moved} records of keys have moved to their new partitions`);
      await this.#empty(own, shape);
      await this.#writer.note(chosen, { ...shape, isSorted: true });
    }
    return false;
  }

  #moves({ partitions }: TopicShape, notes: ReadonlyMap<number, HomeNote>) {
    const { mirror } = this.#options.store;
    return movesHome({
      read: (use) => mirror.read(use),
      partitions,
      seekOf: (one) => notes.get(one)?.seek ?? 0,
      keptBelowOf: (one) => notes.get(one)?.keptBelow ?? 0,
    });
  }

  /** Lets the intake forward what the partitions have now. */
  async #empty(own: Assigned, { partitions }: TopicShape): Promise<void> {
    const { subscription, seams, signal, roomBytes, onEmptying } = this.#options;
    const offsets = () => {
      if (this.#writer.has(own) && subscription.assignments().size === own.size)
        return Promise.all(Array.from(own.keys(), async (partition) => await subscription.offsetsOf(partition)));
      throw new FencedError('a partition has come or gone');
    };
    this.#emptying = { own, partitions, roomBytes: roomBytes() };
    try {
      onEmptying();
      await seams.clock.wait(PRODUCERS_MS, signal);
      const ends = await offsets();
      while (this.isEmptying && (await offsets()).some(({ unsettled }, at) => unsettled < (ends[at]?.end ?? 0)))
        await seams.clock.wait(LOOK_MS, signal);
    } finally {
      this.#emptying = null;
    }
  }

  /** Those of the deliveries that go to the index while their partitions don't run. */
  unreadIn(deliveries: readonly Delivery[]): readonly Delivery[] {
    const emptying = this.#emptying;
    if (emptying === null) return [];
    const unread = deliveries.filter(({ partition, assignment }) => emptying.own.get(partition) === assignment);
    const [fault] = emptying.roomBytes > 0 ? unread.flatMap((one) => this.#faultOf(one) ?? []) : ['the index is full'];
    if (fault === undefined) return unread;
    this.#options.seams.log.warn(
      `new events of keys that have moved may overtake unread ones, which cannot be stored: ${fault}`,
    );
    this.#emptying = null;
    return [];
  }

  /** Those of the deliveries of running partitions that belong elsewhere. One that cannot get there becomes a dead letter. */
  straysIn(deliveries: readonly Delivery[]): readonly Delivery[] {
    return deliveries.filter((delivery) => {
      const home = this.#homeOf(delivery);
      if (home === delivery.partition || delivery.schemaFault !== undefined || this.#options.isCancelled(delivery))
        return false;
      const fault = this.#faultOf(delivery);
      if (fault !== null)
        Object.assign(delivery, {
          schemaFault: `it cannot be forwarded to partition ${home}, which has its key: ${fault}`,
        });
      return fault === null;
    });
  }

  /** Takes what `unreadIn` has just returned, or `mayForward` has allowed. If a partition stops meanwhile, its events are delivered again. Never rejects. */
  async forward(deliveries: readonly Delivery[]): Promise<void> {
    const { seams, onStray } = this.#options;
    const emptying = this.#emptying;
    const partitions = emptying?.partitions ?? this.#partitions ?? 1;
    // In wall time, like `notbefore`.
    const nowMs = seams.clock.now();
    const events = deliveries.map((delivery) => {
      const { partition: from, assignment = 0, event } = delivery;
      const [home, notBeforeMs] = [homeOf(delivery, partitions), timesOf(event).notBeforeMs ?? 0];
      const dueMs =
        notBeforeMs > nowMs ? notBeforeMs : forwardedDueMs(partitions, home === from ? 'home' : 'elsewhere');
      return {
        from,
        assignment,
        home,
        text: waitingText({ dueMs, as: AS_DELAYED, seek: ANY_SEEK }, delivery),
        settles: delivery,
      };
    });
    if (emptying !== null) for (const { text } of events) emptying.roomBytes -= text.length;
    else for (const one of events) onStray(one.settles, one.home);
    await this.#writer.forward(events);
  }

  /** Forwards a due event that a redrive or `setState` has put into the wrong partition. @returns false if it is home */
  divert(entry: WaitingEntry): boolean {
    const { partition: from, id, text } = entry;
    const home = id < 0 ? this.#homeOf({ key: deliveryIn(text).key, partition: from }) : from;
    if (home === from) return false;
    const assignment = this.#options.loaded.get(from) ?? 0;
    const count = this.#diverted.push({
      from,
      assignment,
      home,
      text,
      removes: { type: 'waiting', ...entry, text: null },
    });
    if (count === 1) queueMicrotask(() => void this.#writer.forward(this.#diverted.splice(0)));
    return true;
  }

  /** Resolves once the events that are on their way are home. */
  async forwarded(): Promise<void> {
    await this.#writer.forward(this.#diverted.splice(0));
  }

  /** Waits for the broker, and for room. @returns false if the producer was right, because the topic has grown, and once it is closed */
  async mayForward(strays: readonly Delivery[]): Promise<boolean> {
    const { seams, signal } = this.#options;
    const homes = [...new Set(strays.map((delivery) => this.#homeOf(delivery)))];
    const onFailure = (error: unknown): void => {
      const problem = `it cannot forward events yet: ${String(error)}`;
      if (problem !== this.#doing) seams.log.warn(problem);
      this.#doing = problem;
    };
    const options = { time: seams, signal, passes: () => true, onFailure };
    return await retry(() => this.#untilRoom(homes), options).catch(() => false); // closed
  }

  /** @returns false if the topic has grown */
  async #untilRoom(homes: readonly number[]): Promise<boolean> {
    const { store, seams, signal, shape } = this.#options;
    const isFull = (home: number): boolean =>
      (store.mirror.counts.partitions[home]?.delayed ?? 0) >= FORWARDED_MAX &&
      store.mirror
        .read((all) => all.due('delayed', home, { limit: FORWARDED_MAX }))
        .every(({ dueMs }) => dueMs < FORWARDED_MS_MAX);
    while (!this.stopIfGrown((await raceAbort(shape(), signal)).partitions)) {
      const full = await store.query(() => homes.find(isFull));
      const problem = `it cannot forward events until partition ${full} has caught up`;
      if (full !== undefined && this.#doing === null) seams.log.warn(problem);
      this.#doing = full === undefined ? null : problem;
      if (full === undefined) return true;
      await seams.clock.wait(AGAIN_MS, signal);
    }
    return false;
  }

  #homeOf(found: Pick<Delivery, 'key' | 'partition'>): number {
    return this.#partitions === null ? found.partition : homeOf(found, this.#partitions);
  }

  #faultOf(delivery: Delivery): string | null {
    const encoded = this.#options.store.encodeRedriven(delivery);
    return typeof encoded === 'string' ? encoded : null;
  }
}
