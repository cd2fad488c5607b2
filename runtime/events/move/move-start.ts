/** Tells backfills what a copy is worth: it stands for its source, and lacks the events that this had lost. */

import { firstInputsIn, firstInputsPath, withCopy } from '../../../core/events/backfill/first-inputs.ts';
import { cutCopyPath, cutMsIn } from '../../../core/events/move/cut-copies.ts';
import { keptForMs } from '../../../core/events/move/moved-records.ts';
import { listPipelines } from '../shared/checkpoints.ts';
import type { EventZnodes } from '../shared/event-znodes.ts';
import { jsonIn } from '../shared/znodes.ts';
import type { ComparedSides } from './comparison.ts';
import { firstOf } from './move-sides.ts';

export async function moveStart(znodes: EventZnodes, sides: ComparedSides): Promise<void> {
  for (const pipeline of await listPipelines(znodes)) await noteCopy(znodes, firstInputsPath(pipeline), sides);
  await noteCut(znodes, sides);
}

async function noteCopy(znodes: EventZnodes, path: string, { source, target }: ComparedSides): Promise<void> {
  for (let found = await znodes.read(path); found !== null; found = await znodes.read(path)) {
    const noted = firstInputsIn(jsonIn(found.data));
    const next = withCopy(noted, source.id, target.id);
    if (next.ids.length === noted.ids.length) return;
    await znodes.commit([{ type: 'set', path, data: Buffer.from(JSON.stringify(next)), version: found.version }]);
  }
}

async function noteCut(znodes: EventZnodes, sides: ComparedSides): Promise<void> {
  if (sides.source.settings.cleanup === 'compact') return;
  const ofSource = cutMsIn(jsonIn((await znodes.read(cutCopyPath(sides.source.id)))?.data ?? null));
  const cutMs = Math.max(ofSource, await removedBeforeMs(sides));
  if (cutMs === -Infinity) return;
  const [path, data] = [cutCopyPath(sides.target.id), Buffer.from(JSON.stringify(cutMs))];
  for (;;) {
    const { data: noted, version } = await znodes.ensure(path, data);
    if (cutMsIn(jsonIn(noted)) >= cutMs) return;
    if ((await znodes.commit([{ type: 'set', path, data, version }])) === 'committed') return;
  }
}

/** -Infinity if the source has all its events. */
async function removedBeforeMs({ source, nowMs }: ComparedSides): Promise<number> {
  const emptiedMs = nowMs() - (keptForMs(source.settings) ?? 0);
  let beforeMs = -Infinity;
  for (const [partition, end] of (await source.ends()).entries()) {
    const start = await source.startOf(partition);
    if (start === 0) continue;
    beforeMs = Math.max(beforeMs, (await firstOf(source.scan(partition, start, end)))?.timeMs ?? emptiedMs);
  }
  return beforeMs;
}
