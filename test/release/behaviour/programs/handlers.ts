/** A handler with state, timers, tasks, znodes and replies, a batch handler after it, and a plugin whose taps throw. */

import type { CloudEvent } from 'threadkeeper/plugin';
import { unchecked } from '../../../support/unchecked.ts';
import { type Fate, RETRY, type Scene, TIMEOUT_MS } from '../scene.ts';
import { errorOf, ownMessage } from '../trace.ts';

const KEYS = ['ada', 'bob', 'cy'];
const TYPES = ['add', 'add', 'add', 'clear', 'remind', 'forget', 'render', 'stop', 'misroute'] as const;

interface Item {
  readonly now: Fate;
  /** Of its timer or its task. */
  readonly later: Fate;
}

export async function playHandlers(scene: Scene): Promise<void> {
  const { dice, trace } = scene;
  const options = { partitions: dice.pick([1, 3]), ...dice.pick([{}, { dedupeMs: 8000 }]) };
  await scene.restart({
    handlers: [cartsOf(scene), mailerOf(scene)],
    plugins: [observerOf(scene)],
    propagator: { use: 'log', options },
    topics: { sent: {} },
  });
  const sent = [drawEvent(scene)];
  const next = () => {
    const event = dice.chance(0.2) ? dice.pick(sent) : drawEvent(scene);
    sent.push(event);
    return event;
  };
  for (let move = 0; move < 30; move += 1) {
    await scene.move([
      [6, () => scene.topology.publish('carts', Array.from({ length: dice.between(1, 3) }, next))],
      [3, () => request(scene, next())],
      [
        1,
        () => trace.noteOutcome('carts', 'publish', scene.topology.publish('carts', { type: dice.pick(['', 'add']) })),
      ],
      [1, () => scene.topology.pause('carts')],
      [3, () => scene.topology.resume('carts')],
      [1, () => trace.noteOutcome('carts', 'redrive', scene.topology.redrive('carts'))],
      [1, () => scene.restart()],
    ]);
    await passTime(scene, dice.pick([1000, 3000]));
  }
  await scene.topology.resume('carts');
  await passTime(scene, 60_000);
}

function drawEvent(scene: Scene) {
  const id = `e${scene.count('events')}`;
  const data: Item = { now: scene.drawFate(id), later: scene.drawFate(`after ${id}`) };
  return { id, type: scene.dice.pick(TYPES), partitionkey: scene.dice.pick(KEYS), data };
}

async function request({ topology, trace, dice }: Scene, event: ReturnType<typeof drawEvent>): Promise<void> {
  const options = { timeoutMs: 6000, ...dice.pick([{}, { onDuplicate: 'reply' } as const]) };
  await trace.noteOutcome('requests', event.id, topology.request('carts', event, options));
}

async function passTime({ topology, trace }: Scene, ms: number): Promise<void> {
  await topology.advance(ms);
  for (const key of KEYS) {
    trace.noteChange(key, 'state', await topology.stateOf('carts', key));
    trace.noteChange(key, 'znode', topology.znodes.text(`/${key}`));
  }
}

function cartsOf(scene: Scene) {
  const { trace } = scene;
  return scene.build.plugin.defineHandler({
    name: 'carts',
    tasks: true,
    concurrency: 10,
    retry: RETRY,
    timeoutMs: TIMEOUT_MS,
    create: () => ({
      async handle(event, { state, attempt, signal }) {
        const { now } = unchecked<Item>(event.data);
        const id = event.redriveof ?? event.id;
        trace.note(String(event.partitionkey), 'handle', event.type, id, { state, attempt }, scene.time);
        await scene.meet(now, signal);
        return resultOf(event, unchecked(state ?? []));
      },
      async onTimer({ key, name, data }, { state, attempt, signal }) {
        trace.note(key, 'onTimer', name, { state, attempt }, scene.time);
        await scene.meet(unchecked(data), signal);
        return { events: [{ topic: 'mailer', event: { type: 'reminder', partitionkey: key, data: state } }] };
      },
      async runTask({ key, data }, { attempt, signal }) {
        trace.note(`task of ${key}`, 'runTask', { attempt }, scene.time);
        await scene.meet(unchecked(data), signal);
        return unchecked<Fate>(data).name;
      },
      onTask: ({ key, result, error }) => trace.note(key, 'onTask', { result, error: errorOf(error) }),
    }),
  });
}

function resultOf({ type, data, partitionkey = '' }: CloudEvent, state: readonly string[]) {
  const { now, later } = unchecked<Item>(data);
  const event = { type: 'added', partitionkey, data: now.name };
  return {
    add: {
      state: [...state, now.name],
      reply: state.length,
      events: [{ topic: 'mailer', event }],
      znodes: [{ type: 'put', path: `/${partitionkey}`, data: now.name } as const],
    },
    clear: { state: null, reply: state },
    remind: { timers: { idle: { afterMs: 2130, data: later } } },
    forget: { timers: { idle: null } },
    render: { tasks: { render: { data: later } } },
    stop: { tasks: { render: null } },
    misroute: { state: ['misrouted'], events: [{ topic: 'unknown', event }] },
  }[unchecked<(typeof TYPES)[number]>(type)];
}

/** The sizes of its batches are not promised, so only its output is noted. */
function mailerOf({ build }: Scene) {
  const handleBatch = (events: readonly CloudEvent[]) => ({
    events: events.map((event) => ({ topic: 'sent', event })),
  });
  return build.plugin.defineHandler({ name: 'mailer', create: () => ({ handleBatch }) });
}

function observerOf({ build, trace, dice }: Scene) {
  const throws = dice.chance(0.5);
  const note = (subject: string, ...parts: unknown[]): void => {
    trace.note(subject, ...parts);
    if (throws) throw new Error(ownMessage('a bug in a tap'));
  };
  return build.plugin.definePlugin({
    name: 'observer',
    apply({ hooks }) {
      hooks.start.tap(() => trace.note('plugin', 'start'));
      hooks.stop.tap(() => note('plugin', 'stop'));
      hooks.deadLettered.tap(({ event, cause }) =>
        note(`letters of ${unchecked<CloudEvent>(event).partitionkey}`, 'deadLettered', errorOf(cause)),
      );
      hooks.attempted.tap(({ pipeline, kind, key, attempt, outcome }) => {
        if (pipeline === 'carts') note(`${kind} attempts of ${key}`, 'attempted', attempt, outcome);
      });
    },
  });
}
