/** The calls of an operator that several steps make. */

import { pipelinesOf } from '../app/program.ts';
import { acknowledged, type Calls, covers, type NotErased, possible, type Target } from '../auditor/history.ts';
import { timelinesOf } from '../auditor/timelines.ts';
import type { Host } from '../contracts.ts';
import type { Recorder } from './recorder.ts';

export const EVERY_KEY = { key: '', isPrefix: true };

/** `runtime.cancel` */
export function drop(recorder: Recorder, via: number, pipeline: string, key: string, id?: string): Promise<unknown> {
  return recorder.call(via, { name: 'drop', pipeline, key, given: { id } }, ({ app, nameOf }) =>
    app.cancel(nameOf(pipeline), id === undefined ? { key } : { key, id }),
  );
}

export function cancelRun(
  recorder: Recorder,
  via: number,
  pipeline: string,
  key: string,
  undo: boolean,
): Promise<unknown> {
  return recorder.call(via, { name: 'cancel', pipeline, key, given: { undo, isSelective: false } }, (shop) =>
    shop.runs(pipeline).cancel(key, { undo }),
  );
}

/** Another process ends the pause, if there is one. */
export async function inPause(
  recorder: Recorder,
  via: number,
  { pipeline, only }: { readonly pipeline: string } & Calls['pause'][0],
  meanwhile: () => Promise<void>,
): Promise<void> {
  await recorder.call(via, { name: 'pause', pipeline, ...EVERY_KEY, given: { only } }, ({ app, nameOf }) =>
    app.pause(nameOf(pipeline), { only }),
  );
  await meanwhile();
  await recorder.insist(via + 1, { name: 'resume', pipeline, ...EVERY_KEY, given: {} }, ({ app, nameOf }) =>
    app.resume(nameOf(pipeline)),
  );
}

const ERASE_AGAIN_MS = 3000;
const DATA_DIRECTORY = '/world/app/data/';

/** The ids that an erase has to remove from every file. A child's key is not its parent's, so only a prefix covers it. */
function idsUnder({ history }: Recorder, erase: Target): string[] {
  const timeline = timelinesOf(history).at(-1) ?? history;
  return [...acknowledged(timeline, 'post'), ...acknowledged(timeline, 'start')]
    .filter((call) => covers(erase, call) && (erase.isPrefix || !('child' in call.given && call.given.child)))
    .map(({ given }) => given.id);
}

function filesWith({ thread }: Host, ids: readonly string[]): string[] {
  return ids.flatMap((id) => thread.computer.disk.find(id)).filter((path) => path.startsWith(DATA_DIRECTORY));
}

/** The manual says to erase again once a stopped pool runs. Every release has the pipelines of the first one. */
function missesPool({ world: { mix } }: Recorder, left: readonly NotErased[]): boolean {
  const named = left.flatMap(({ kind, detail }) => (kind === 'topics' ? detail.split(/[ ,]+/) : []));
  return mix.site === 'pools' && pipelinesOf(mix, 1).some((pipeline) => named.includes(pipeline));
}

export function erase(recorder: Recorder, via: number, keys: Omit<Target, 'pipeline'>): Promise<void> {
  const target = { pipeline: null, ...keys };
  return recorder.insist(via, { name: 'erase', ...target, given: {} }, async ({ app }, host) => {
    const [ids, began] = [idsUnder(recorder, target), recorder.world.clock.nowMs];
    // A release may lack a pipeline whose topic has the key, and an erase without options then refuses.
    const eraseOnce = () => app.erase(keys.isPrefix ? { prefix: keys.key } : keys.key, { topics: [] });
    let { left } = await eraseOnce();
    while (missesPool(recorder, left)) ({ left } = await host.thread.sleep(ERASE_AGAIN_MS).then(eraseOnce));
    // A cancel stores the id that its caller gives, also once that event is erased.
    const named = possible(recorder.history, 'drop').flatMap(({ given, ended }) => (ended > began ? given.id : []));
    const erased = ids.filter((id) => !named.includes(id));
    return { left, files: filesWith(host, erased) };
  });
}
