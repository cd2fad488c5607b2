/** The calls of an operator that several steps make. */

import type { Calls } from '../auditor/history.ts';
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
