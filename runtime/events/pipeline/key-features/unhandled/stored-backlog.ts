/** Finds out whether events before some offsets still wait in the store. */

import { ANY_SEEK, deliveryIn } from '../../../../../core/events/state/record-format.ts';
import type { Intake } from '../../event-path/intake/intake.ts';

/** With tenants or priorities, an event's offset is settled once it waits in the index. The oldest are on the first page there. */
export async function hasBacklog({ store }: Intake, ends: Readonly<Record<string, number>>): Promise<boolean> {
  if (store.kind !== 'durable') return false;
  const hasOld = ([partition, end]: readonly [string, number]): boolean =>
    store.mirror
      .read((records) => records.unseekedIn(Number(partition), ANY_SEEK, 'p0').entries)
      .some(({ text }) => {
        const offset = text === '' ? -1 : deliveryIn(text).offset;
        return offset >= 0 && offset < end;
      });
  await store.mirror.settled();
  return await store.query(() => Object.entries(ends).some(hasOld));
}
