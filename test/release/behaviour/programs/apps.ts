/**
 * A real app on a data directory, for what a topology lacks: orderly stops, jobs in one pass, and observables on the event log.
 * It runs in real time, so it waits for each outcome, and notes no times.
 */

import { EventEmitter, once } from 'node:events';
import { firstValueFrom, take, toArray } from 'rxjs';
import type { CloudEvent } from 'threadkeeper/plugin';
import { makeTemporaryDirectory } from '../../../support/temporary-directory.ts';
import { unchecked } from '../../../support/unchecked.ts';
import type { Fate, Scene } from '../scene.ts';
import { errorOf } from '../trace.ts';

const KEYS = ['ada', 'bob'];
/** No timeout may depend on the machine's load. */
const PATIENCE_MS = 300_000;
const SETTINGS = { retry: { attempts: 3, delayMs: 1 }, timeoutMs: PATIENCE_MS };

type Shop = ReturnType<typeof shopOf>;

export async function playApps(scene: Scene): Promise<void> {
  const { path, remove } = makeTemporaryDirectory('behaviour');
  try {
    for (let life = 0; life < 3; life += 1) {
      const shop = shopOf(scene, path);
      await live(scene, shop, life).finally(() => shop.app.stop());
    }
  } finally {
    remove();
  }
}

async function live(scene: Scene, shop: Shop, life: number): Promise<void> {
  const { trace } = scene;
  const { app, mails } = shop;
  await app.start();
  if (life > 0) await trace.noteOutcome('stop', 'result', mails.result(`last${life - 1}`));
  const receipts = firstValueFrom(app.events('receipts').pipe(toArray()));
  for (let move = 0; move < 12; move += 1) await act(scene, shop, `work${life}.${move}`);
  await app.catchUp('carts');
  for (const key of KEYS) trace.note(key, 'stateOf$', await firstValueFrom(app.stateOf$('carts', key)));
  for (const { event, attempts, cause } of await app.deadLetters('carts'))
    trace.note(String(unchecked<CloudEvent>(event).partitionkey), 'dead letter', attempts, errorOf(cause));
  await app.publish(
    'notes',
    [1, 2].map((at) => ({ type: 'note', partitionkey: 'ada', data: [life, at] })),
  );
  const notes$ = app.consume('notes', { group: `reader${life}` }, ({ data }) => data);
  trace.note('notes', 'consume', await firstValueFrom(notes$.pipe(take(2 * (life + 1)), toArray())));
  await stopDuringJob(shop, `last${life}`);
  // The observable may complete just after `stop` has resolved.
  trace.note('receipts', 'complete', (await receipts).map(({ data }) => data).sort());
}

async function act(scene: Scene, { app, mails }: Shop, name: string): Promise<void> {
  const { dice, trace } = scene;
  const [key, id] = [dice.pick(KEYS), `id${dice.below(12)}`];
  const data: Fate = { ...scene.drawFate(name), takesMs: 0, failure: dice.pick(['error', 'string', 'refusal']) };
  if (dice.chance(0.5)) {
    const event = { type: 'add', id: key + id, partitionkey: key, data };
    await trace.noteOutcome(
      key,
      'request',
      app.request('carts', event, { timeoutMs: PATIENCE_MS, onDuplicate: 'reply' }),
    );
  } else {
    await mails.start(data, { key: `mail to ${key}`, id });
    await trace.noteOutcome(`mail to ${key}`, 'result', mails.result(`mail to ${key}`));
  }
}

async function stopDuringJob({ app, mails, gate }: Shop, key: string): Promise<void> {
  await Promise.all([once(gate, 'reached'), mails.start(null, { key })]);
  const stopped = app.stop();
  setImmediate(() => gate.emit('open'));
  await stopped;
}

function shopOf(scene: Scene, cwd: string) {
  const { trace, build } = scene;
  const gate = new EventEmitter();
  const mail = build.workflow.defineJob({
    name: 'mail',
    ...SETTINGS,
    async run({ data }, { key, attempt, signal }) {
      trace.note(key, 'run', { attempt });
      if (data !== null) await scene.meet(unchecked(data), signal);
      else if (gate.emit('reached')) await once(gate, 'open');
      return { data, isAborted: signal.aborted };
    },
  });
  const config = {
    ensemble: { replicas: 1 },
    topics: { receipts: {}, notes: {} },
    pipelines: [{ name: 'mail', handler: { stopTimeoutMs: PATIENCE_MS } }],
  };
  const place = { cwd, env: {}, signals: false, connectTimeoutMs: PATIENCE_MS, log() {} };
  const app = build.main.defineApp({ handlers: [cartsOf(scene), mail], config, ...place });
  return { app, gate, mails: build.workflow.runsOf(app, mail) };
}

function cartsOf(scene: Scene) {
  return scene.build.plugin.defineHandler({
    name: 'carts',
    state: true,
    ...SETTINGS,
    create: () => ({
      async handle({ partitionkey = '', id, data }, { state = 0, attempt, signal }) {
        scene.trace.note(partitionkey, 'handle', id, { state, attempt });
        await scene.meet(unchecked(data), signal);
        const event = { type: 'receipt', partitionkey, data: id };
        return { state: Number(state) + 1, reply: state, events: [{ topic: 'receipts', event }] };
      },
      close: () => scene.trace.note('carts', 'close'),
    }),
  });
}
