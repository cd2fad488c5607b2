/** Reads and changes the znode that says which side has each moved topic. */

import { encodeMoves, MOVES_PATH, parseMoves, type TopicMoves } from '../../../core/events/move/topic-moves.ts';
import type { Log } from '../../kit/logger.ts';
import { EventZnodes, type ZnodesWithChildren } from '../shared/event-znodes.ts';
import { seamsWith } from '../shared/seams.ts';

export async function readMoves(znodes: Pick<EventZnodes, 'read'>): Promise<TopicMoves> {
  const stored = await znodes.read(MOVES_PATH);
  return stored === null ? new Map() : parseMoves(stored.data ?? new Uint8Array());
}

/** For an event log that is not open yet. Waits for the ensemble until the signal aborts. */
export function openingMoves(znodes: ZnodesWithChildren, log: Log, signal: AbortSignal): Promise<TopicMoves> {
  return readMoves(new EventZnodes(znodes, seamsWith(log), signal));
}

/** Writes only if something changes. @param change  is called again if another process writes first */
export async function changeMoves(znodes: EventZnodes, change: (moves: TopicMoves) => TopicMoves): Promise<TopicMoves> {
  for (;;) {
    const found = await znodes.read(MOVES_PATH);
    const before = parseMoves(found?.data ?? new Uint8Array());
    const after = change(before);
    const data = encodeMoves(after);
    if (Buffer.from(data).equals(encodeMoves(before))) return after;
    if (found === null) await znodes.ensure(MOVES_PATH);
    const op = { type: 'set', path: MOVES_PATH, data, version: found?.version ?? 0 } as const;
    if ((await znodes.commit([op])) === 'committed') return after;
  }
}
