/**
 * Reads all events that a topic has at one moment, from its start to its high water, a fetch at a time, without a group.
 *
 * It serves to rebuild state from events, which must not miss one: an unreadable batch ends the scan with an error, unless an operator has
 * accepted its loss. Gaps of compaction are skipped. Waits for partitions that move meanwhile.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { lossAdvice } from '../../shared/loss-advice.ts';
import { decodedBytes, PIECE_BYTES_MAX, type ReadBatches, readEvents } from '../batches.ts';
import type { Partition, ReadReply } from '../partition.ts';

/** Bytes of one fetch, unless a single batch is larger. */
const SCAN_BYTES = 256 << 10;

export async function* scanTopic(
  partitions: readonly Partition[],
  signal: AbortSignal,
): AsyncGenerator<readonly CloudEvent[]> {
  for (const partition of partitions) yield* scanPartition(partition, signal);
}

async function* scanPartition(partition: Partition, signal: AbortSignal): AsyncGenerator<readonly CloudEvent[]> {
  for await (const { reply, from, end } of readPartition(partition, signal)) {
    if (reply.problem !== null && reply.isAccepted !== true) {
      partition.scanProblem = `${reply.problem}: ${lossAdvice(partition.topic)}`;
      throw unreadable(partition, partition.scanProblem);
    }
    yield* piecesOf(partition, reply, { from, end });
  }
  partition.scanProblem = null;
}

/** The replies to all fetches from the start of a partition to its present end, also those that report a loss. */
export async function* readPartition(
  partition: Partition,
  signal: AbortSignal,
): AsyncGenerator<{ readonly reply: ReadReply; readonly from: number; readonly end: number }> {
  const end = await partition.visibleEnd();
  if (end === null) throw closed(partition);
  // The first read skips offsets that were removed at the front.
  for (let from = 0; from < end; ) {
    const reply = await partition.read(from, SCAN_BYTES);
    signal.throwIfAborted();
    if (reply === null) throw closed(partition);
    if (reply.next <= from) throw unreadable(partition, `nothing follows offset ${from}, and the end is ${end}`);
    yield { reply, from, end };
    from = reply.next;
  }
}

/** Compressed batches give several pieces. */
function* piecesOf(
  partition: Partition,
  batches: ReadBatches,
  { from, end }: { readonly from: number; readonly end: number },
): Generator<readonly CloudEvent[]> {
  const onProblem = (text: string): never => {
    throw unreadable(partition, text);
  };
  const logged = readEvents(batches, { topic: partition.topic, partition: partition.index, from, onProblem });
  let events: CloudEvent[] = [];
  let bytes = 0;
  for (let next = logged.next(); next.done !== true && next.value.offset < end; next = logged.next()) {
    if (bytes >= PIECE_BYTES_MAX) {
      yield events;
      events = [];
      bytes = 0;
    }
    events.push(next.value.event());
    bytes += decodedBytes(next.value);
  }
  yield events;
}

function closed({ topic }: Partition): Error {
  return new Error(`topic ${topic} was closed while it was read`);
}

function unreadable({ topic, index }: Partition, text: string): Error {
  return new Error(`topic ${topic}, partition ${index} cannot be read: ${text}`);
}
