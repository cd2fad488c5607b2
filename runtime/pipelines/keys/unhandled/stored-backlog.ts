/** Finds out whether events before some offsets still wait in the store. */

import { ANY_SEEK, deliveryIn } from '../../../../core/events/state/record-format.ts';
import type { Intake } from '../../event-path/intake/intake.ts';

/** With tenants or priorities, an event's offset is settled once it waits in the index. Parked keys may wait for ever, and don't count. */
export async function hasBacklog(intake: Intake, ends: Readonly<Record<string, number>>): Promise<boolean> {
  const { store } = intake;
  if (store.kind !== 'durable') return false;
  await store.mirror.settled();
  return await store.query(() =>
    Object.entries(ends).some(([partition, end]) => hasOld(intake, Number(partition), end)),
  );
}

/** The oldest events are on the first page, unless parked keys fill that. */
function hasOld({ store, scheduler }: Intake, partition: number, end: number): boolean {
  const parked = new Set(scheduler.parked.keys().map(({ key }) => key));
  const pageFrom = (from: string) => store.mirror.read((records) => records.unseekedIn(partition, ANY_SEEK, from));
  for (let page = pageFrom('p0'); ; page = pageFrom(page.next)) {
    let hasParked = false;
    for (const { text } of page.entries) {
      if (text === '') continue;
      const { key, offset } = deliveryIn(text);
      if (parked.has(key)) hasParked = true;
      else if (offset >= 0 && offset < end) return true;
    }
    if (!hasParked || page.next === null) return false;
  }
}
