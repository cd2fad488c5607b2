/** `events move` in a runtime of the test's own process. */

import type { Runtime } from '../../runtime/app/index.ts';
import type { MoveProgress, MoveReport } from '../../runtime/events/move/move-topic.ts';
import { AdminClient } from '../../runtime/kit/admin/admin-client.ts';

/** @returns how many events are the same on both sides */
export async function moveIn(
  runtime: Runtime,
  topic: string,
  direction: 'to' | 'from',
  address: string,
): Promise<number> {
  const client = await AdminClient.connect((await runtime.status()).replicas[0]?.clientPort ?? 0);
  try {
    const pieces = client.stream('events.move', { topic, direction, address }) as AsyncIterable<
      MoveProgress | MoveReport
    >;
    let events = -1;
    for await (const piece of pieces) if (piece.type === 'report') events = piece.events;
    return events;
  } finally {
    client.close();
  }
}
