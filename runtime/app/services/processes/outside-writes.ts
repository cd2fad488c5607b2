/**
 * Pauses the writes of processes that don't run a topic's pipeline while that topic grows (E580): web processes, and other pools.
 *
 * No worker can list or call all web processes. So the worker announces the pause in a znode, and leaves time for open writes to end. If a
 * process misses that, the finding `split-state` says so.
 */

import { setTimeout as pause } from 'node:timers/promises';
import type { WatchZnode } from '../../../../core/hooks/tree-access.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { type Seams, SYSTEM_SEAMS } from '../../../events/shared/seams.ts';
import { jsonIn, updateJson, type Znodes } from '../../../events/shared/znodes.ts';
import { HandlerWatches } from '../../../pipelines/base/handler/watches.ts';
import type { WritePause } from '../../../pipelines/operations/reprocess/other-processes.ts';

const PATH = '/threadkeeper/write-pause';
const NOTICE_MS = 1000;

interface Writer {
  readonly watch: WatchZnode;
  readonly pause: (request: WritePause) => Promise<unknown>;
  readonly seams: Seams;
  readonly closing: AbortSignal;
}

export async function announceWritePause(request: WritePause, znodes: Znodes, signal: AbortSignal): Promise<void> {
  await updateJson({ znodes, path: PATH, time: SYSTEM_SEAMS, signal }, () => request);
  if (request.partitions > 0) await pause(NOTICE_MS);
}

/** Until `closing` is aborted. */
export function followWritePauses(writer: Writer): void {
  if (writer.closing.aborted) return;
  const watches = new HandlerWatches(writer.watch, writer.seams);
  writer.closing.addEventListener('abort', () => watches.close(), { once: true });
  let seen: number | undefined;
  watches.watch(PATH).subscribe(({ data, stat }) => {
    const version = stat?.version ?? -1;
    // The first value is left from an earlier growth, whose process may have died.
    const isNew = seen !== undefined && version !== seen;
    seen = version;
    const { topic, partitions } = propertiesOf(jsonIn(data));
    if (isNew && typeof topic === 'string' && typeof partitions === 'number')
      writer.pause({ topic, partitions }).catch(() => {}); // closed
  });
}
