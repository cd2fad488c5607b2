/** Finds out whether events before some offsets still wait in the store. */

import { ANY_SEEK, deliveryIn } from '../../../../core/events/state/record-format.ts';
import type { Intake } from '../../event-path/intake/intake.ts';

type Keys = ReadonlySet<string | null>;

export function parkedKeysOf({ scheduler }: Intake): Keys {
  return new Set(scheduler.parked.keys().map(({ key }) => key));
}

/**
 * With tenants or priorities, an event's offset is settled once it waits in the index.
 * @param ignored  keys that don't count. Default: the parked ones, which may wait for ever
 */
export async function hasBacklog(
  intake: Intake,
  ends: Readonly<Record<string, number>>,
  ignored?: Keys,
): Promise<boolean> {
  const { store } = intake;
  if (store.kind !== 'durable') return false;
  await store.mirror.settled();
  return await store.query(() =>
    Object.entries(ends).some(([partition, end]) =>
      hasOld(intake, Number(partition), end, ignored ?? parkedKeysOf(intake)),
    ),
  );
}

/** The oldest events are on the first page, unless ignored keys fill that. */
function hasOld({ store }: Intake, partition: number, end: number, ignored: Keys): boolean {
  const pageFrom = (from: string) => store.mirror.read((records) => records.unseekedIn(partition, ANY_SEEK, from));
  for (let page = pageFrom('p0'); ; page = pageFrom(page.next)) {
    let hasIgnored = false;
    for (const { text } of page.entries) {
      if (text === '') continue;
      const { key, offset } = deliveryIn(text);
      if (ignored.has(key)) hasIgnored = true;
      else if (offset >= 0 && offset < end) return true;
    }
    if (!hasIgnored || page.next === null) return false;
  }
}
