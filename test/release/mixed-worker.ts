/** The app of mixed-workers.test.ts, on any build. As a program, `mixed-worker.js ROOT OPTIONS` takes calls from its parent. */

import { once } from 'node:events';
import { pathToFileURL } from 'node:url';
import { entryFile } from '../support/releases.ts';

/** Calls a method of the job's handle, or stops the app. */
export type Call = <Result>(method: string, ...parameters: unknown[]) => Promise<Result>;

/** @param release  is the result of each job that runs here */
export async function workerOf(root: string, release: string, options: object) {
  const load = (entry: string) => import(pathToFileURL(entryFile(root, entry)).href);
  const { defineApp }: typeof import('../../runtime/app/index.ts') = await load('.');
  const { defineJob, runsOf }: typeof import('../../plugins/workflow/index.ts') = await load('./workflow');
  const who = defineJob({
    name: 'who',
    async run({ data }, { signal }) {
      if (data === 'hangs' && !signal.aborted) await once(signal, 'abort');
      signal.throwIfAborted();
      return release;
    },
  });
  const app = defineApp({ handlers: [who], log() {}, ...options });
  await app.start();
  const call: Call = async (method, ...parameters) => {
    const target = method === 'stop' ? app : runsOf(app, who);
    return await Reflect.get(target, method).apply(target, parameters);
  };
  return { app, call };
}

const [, program, root = '', options = ''] = process.argv;
if (program === import.meta.filename) {
  const { call } = await workerOf(root, 'old', JSON.parse(options));
  process.on('message', (message: Parameters<Call>) =>
    call(...message).then(
      (value) => process.send?.({ value }),
      (error) => process.send?.({ error: String(error) }),
    ),
  );
  process.on('disconnect', () => process.exit());
  process.send?.('ready');
}
