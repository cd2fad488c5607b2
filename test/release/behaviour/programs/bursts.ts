/**
 * Short jobs in a real app, for what a topology lacks: the way of many starts to the log, and an orderly stop at each point of a job.
 * It runs in real time, so it notes only what no race decides.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { EventEmitter, once } from 'node:events';
import { makeTemporaryDirectory } from '../../../support/temporary-directory.ts';
import type { Scene } from '../scene.ts';
import { ownMessage } from '../trace.ts';

/** No timeout may depend on the machine's load. */
const PATIENCE_MS = 300_000;
const STARTS = 60;
/** Where each job is when the app stops. There are two slots. */
const POINTS = ['running', 'returning', 'waiting', 'still waiting'];

type Office = ReturnType<typeof officeOf>;

export async function playBursts(scene: Scene): Promise<void> {
  const { path, remove } = makeTemporaryDirectory('behaviour');
  const live = async (...acts: ((office: Office) => Promise<void>)[]): Promise<void> => {
    const office = officeOf(scene, path);
    try {
      await office.app.start();
      for (const act of acts) await act(office);
    } finally {
      await office.app.stop();
    }
  };
  try {
    await live(burstOfKeys, burstOnOneKey, (office) => stopAmongJobs(office, 'fresh'));
    await live(
      (office) => noteResults(office, 'fresh'),
      (office) => stopAmongJobs(office, 'stored'),
    );
    await live((office) => noteResults(office, 'stored'));
  } finally {
    remove();
  }
}

/** Each caller has its own context, and its own error. */
async function burstOfKeys({ scene: { dice, trace }, jobs, caller }: Office): Promise<void> {
  const call = async (key: string, data: unknown) => {
    await caller.run(key, () => jobs.start(data, { key }));
    return await jobs.result(key);
  };
  const keys = Array.from({ length: STARTS }, (_, at) => `caller ${at}`);
  const data = ['plain', 'plain', 'plain', 'forbidden', 'throw', 'write', 1n, { large: 'x'.repeat(9000) }];
  await Promise.all(keys.map((key) => trace.noteOutcome(key, 'result', call(key, dice.pick(data)))));
}

/** The first or the last start of a turn wins. */
async function burstOnOneKey({ scene: { trace }, app, jobs }: Office): Promise<void> {
  const policies = ['update', 'ignore'] as const;
  await jobs.pause();
  await Promise.all(
    ['first', 'second', 'last'].flatMap((data) => [
      ...policies.map((ifOpen) => jobs.start(data, { key: ifOpen, ifOpen })),
      jobs.start(data, { key: 'duplicate', id: 'same' }),
    ]),
  );
  await Promise.all([jobs.start('plain', { key: 'cancelled' }), jobs.cancel('cancelled')]);
  await app.catchUp('job');
  await jobs.resume();
  for (const key of [...policies, 'duplicate', 'cancelled']) await trace.noteOutcome(key, 'result', jobs.result(key));
}

async function stopAmongJobs({ app, jobs, gate }: Office, origin: 'fresh' | 'stored'): Promise<void> {
  const start = (point: string) => jobs.start(point, { key: `${point}, ${origin}` });
  const begun = Promise.all([once(gate, 'running'), once(gate, 'returning')]);
  if (origin === 'stored') await jobs.pause();
  await Promise.all(POINTS.map(start));
  if (origin === 'stored') await app.catchUp('job').then(() => jobs.resume());
  await begun;
  gate.emit('end returning');
  const stopped = app.stop();
  setImmediate(() => gate.emit('end running'));
  await stopped;
}

async function noteResults({ scene, jobs }: Office, origin: string): Promise<void> {
  for (const key of POINTS.map((point) => `${point}, ${origin}`))
    await scene.trace.noteOutcome(key, 'result', jobs.result(key));
}

function officeOf(scene: Scene, cwd: string) {
  const { trace, build } = scene;
  const gate = new EventEmitter();
  const caller = new AsyncLocalStorage<string>();
  const job = build.workflow.defineJob({
    name: 'job',
    concurrency: 2,
    retry: { delayMs: 1 },
    async run(event, { key, attempt, signal, write }) {
      const data = typeof event.data === 'string' ? event.data : 'large';
      trace.note(key, 'run', data, { attempt, caller: event.caller });
      if (data === 'throw' && attempt === 1) throw new Error(ownMessage(key));
      if (data === 'write') await write(key);
      if (gate.emit(data)) await once(gate, `end ${data}`);
      return { key, data, isAborted: signal.aborted };
    },
  });
  const stamp = build.plugin.definePlugin({
    name: 'stamp',
    apply: ({ hooks }) =>
      hooks.publishing.tap((event) => {
        if (event.data === 'forbidden') throw new Error(ownMessage(`${caller.getStore()} is forbidden`));
        return { ...event, caller: caller.getStore() ?? 'nobody' };
      }),
  });
  const config = {
    ensemble: { replicas: 1 },
    // Only even seeds have the plugin, because its tap may change which way a start takes.
    plugins: scene.seed % 2 === 0 ? [stamp] : [],
    pipelines: [{ name: 'job', handler: { stopTimeoutMs: PATIENCE_MS } }],
  };
  const place = { cwd, env: {}, signals: false, connectTimeoutMs: PATIENCE_MS, log() {} };
  const app = build.main.defineApp({ handlers: [job], config, ...place });
  return { scene, app, gate, caller, jobs: build.workflow.runsOf(app, job) };
}
