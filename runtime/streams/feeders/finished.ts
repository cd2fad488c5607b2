/** Finds where the finished beginning of a partition ends. Parked and delayed events and stored retries may wait for ever, and don't count. */

import { ANY_SEEK, deliveryIn } from '../../../core/events/state/record-format.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import { takeTurn } from '../../kit/take-turn.ts';
import type { Intake } from '../../pipelines/event-path/intake/intake.ts';

/** One call reads no more new pages of the index, so that it does not hold up the thread. */
const NEW_PAGES_MAX = 16;

/** @returns the offset of its first unfinished event @throws Error if the partition has moved */
export async function finishedIn(intake: Intake, partition: number, clock: Clock): Promise<number> {
  const { scheduler, subscription } = intake;
  const { unsettled, next } = await subscription.offsetsOf(partition);
  let finished = unsettled;
  // A topic in memory calls an event settled once it is pulled.
  const asksScheduler = !subscription.isTransactional || (unsettled < next && scheduler.totals.creditsAside > 0);
  if (asksScheduler) {
    // What was just pulled is not in the scheduler yet.
    await takeTurn(clock);
    if (intake.arriving === 0) finished = next;
    else if (!subscription.isTransactional) return 0;
  }
  if (asksScheduler || scheduler.totals.storedDue > 0)
    finished = Math.min(finished, scheduler.unfinished.firstOffsetIn(partition));
  return Math.min(finished, await firstInBacklog(intake, partition));
}

/** With tenants or priorities, an event's offset is settled once it waits in the index. */
async function firstInBacklog(intake: Intake, partition: number): Promise<number> {
  const { store } = intake;
  if (store.kind !== 'durable') return Infinity;
  await store.mirror.settled();
  const known = backlogs.get(intake) ?? new Map<number, BacklogPages>();
  const pages = known.get(partition) ?? new BacklogPages(intake, partition);
  backlogs.set(intake, known.set(partition, pages));
  return await store.query(() => pages.firstOffset());
}

const backlogs = new WeakMap<Intake, Map<number, BacklogPages>>();

interface Page {
  readonly fromId: number;
  readonly belowId: number;
  /** Events only leave a page, so its first offset is at least this. */
  firstOffset: number;
}

/** The index is in the order in which events came there, which is not that of their offsets. So this remembers each page's first one. */
class BacklogPages {
  readonly #intake: Intake;
  readonly #partition: number;
  #pages: Page[] = [];
  #nextId = 0;

  constructor(intake: Intake, partition: number) {
    this.#intake = intake;
    this.#partition = partition;
  }

  /** Infinity if no event waits. 0 while it has not seen all pages. */
  firstOffset(): number {
    if (!this.#addNewPages()) return 0;
    const parked = new Set(this.#intake.scheduler.parked.keys().map(({ key }) => key));
    let first = Infinity;
    for (const page of this.#pages.sort((a, b) => a.firstOffset - b.firstOffset)) {
      if (page.firstOffset >= first) break;
      const events = this.#eventsFrom(page.fromId).filter(({ id }) => id < page.belowId);
      page.firstOffset = firstOf(events);
      first = Math.min(first, firstOf(events.filter(({ key }) => !parked.has(key))));
    }
    this.#pages = this.#pages.filter(({ firstOffset }) => firstOffset < Infinity);
    if (this.#pages.length === 0) this.#nextId = 0;
    return first;
  }

  /** @returns whether there are no more */
  #addNewPages(): boolean {
    for (let count = 0; count < NEW_PAGES_MAX; count += 1) {
      const events = this.#eventsFrom(this.#nextId);
      const last = events.at(-1);
      if (last === undefined) return true;
      this.#pages.push({ fromId: this.#nextId, belowId: last.id + 1, firstOffset: firstOf(events) });
      this.#nextId = last.id + 1;
    }
    return false;
  }

  #eventsFrom(fromId: number) {
    const { entries } = this.#intake.store.mirror.read((records) =>
      records.unseekedIn(this.#partition, ANY_SEEK, `p${fromId}`),
    );
    return entries.map(({ id, text }) => {
      const { key, offset } = text === '' ? { key: null, offset: -1 } : deliveryIn(text);
      return { id, key, offset };
    });
  }
}

/** Timers and redriven events have no offset. */
function firstOf(events: readonly { readonly offset: number }[]): number {
  return Math.min(...events.map(({ offset }) => (offset < 0 ? Infinity : offset)));
}
