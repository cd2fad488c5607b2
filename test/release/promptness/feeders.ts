/** Pipelines of many kinds that write to the topic `shared`, while the readers count its live logins. A feeder's input is `raw`. */

import type { CloudEvent } from 'threadkeeper/plugin';
import type { From, Stream } from 'threadkeeper/streams';
import { logIn, ofType, readersOf } from './readers.ts';
import type { LiveProgram, Setup, Stage } from './stage.ts';

const SECONDS = 5;
const CALL_MS = 250;
/** A handler needs longer for it than a program runs. */
const BACKLOG = Array.from({ length: 40 }, (_, n) => ({ type: 'mail', partitionkey: `mail-${n}`, data: n }));
const ORDER = { type: 'order', partitionkey: 'ada', data: 1 };
const BOUNCE = { type: 'bounce', partitionkey: 'mailer' };
const FLOW = { flow: () => ({ outputs: [{ topic: 'shared', option: 'to', gets: 'some' } as const] }) };
const HOUR_MS = 3_600_000;

interface Feeder {
  readonly readers?: 'all';
  setup(stage: Stage): Setup | Promise<Setup>;
  /** Runs before the first login. */
  readonly before?: ((stage: Stage) => Promise<unknown>) | undefined;
  onBeat?(stage: Stage): Promise<unknown>;
}

type Emit = (input: CloudEvent, stage: Stage) => object | null;

const publishing = (events: typeof BACKLOG | typeof ORDER) => (stage: Stage) => stage.topology.publish('raw', events);
const never: Emit = () => null;
const itsInput: Emit = (input) => input;
const withoutTime: Emit = () => BOUNCE;
const withCurrentTime: Emit = (_, stage) => ({ ...BOUNCE, time: stage.now });

/** Only in the first call, while its input is still fresh. */
function once(emit: Emit): Emit {
  return (input, stage) => (stage.clock.elapsedMs() < 2 * CALL_MS ? emit(input, stage) : null);
}

function toShared(event: object | null) {
  return { events: event === null ? [] : [{ topic: 'shared', event: { ...BOUNCE, ...event } }] };
}

/** A handler that works through a backlog. */
function mailer(emit: Emit, settings: object = {}): Feeder {
  const setup = (stage: Stage) => {
    const handle = async (input: CloudEvent, { signal }: { signal: AbortSignal }) => {
      await stage.clock.wait(CALL_MS, signal);
      return toShared(emit(input, stage));
    };
    const handler = { name: 'raw', concurrency: 1, ...settings, create: () => ({ handle }) };
    return { handlers: [stage.build.plugin.defineHandler(handler)] };
  };
  return { setup, before: publishing(BACKLOG) };
}

function afterwards(feeder: Feeder, act: (stage: Stage) => Promise<unknown>): Feeder {
  const before = async (stage: Stage) => {
    await feeder.before?.(stage);
    await stage.live(1);
    await act(stage);
  };
  return { ...feeder, before };
}

function live(feeder: Feeder): Feeder {
  return { ...feeder, before: undefined, onBeat: publishing(ORDER) };
}

function backfill(): Feeder {
  const history = BACKLOG.map((event, n) => ({ ...event, time: new Date(1000 * n).toISOString() }));
  return { ...mailer(itsInput), before: publishing(history) };
}

/** A handler that gets one order. */
function handling(handler: object, settings: object = {}): Feeder {
  const setup = (stage: Stage) => {
    const definition = {
      name: 'raw',
      retry: { delayMs: HOUR_MS },
      ...FLOW,
      ...settings,
      create: () => handler,
    };
    return { handlers: [stage.build.plugin.defineHandler(definition)] };
  };
  return { setup, before: publishing(ORDER) };
}

/** Operators that get one order. */
function operating(...operators: readonly object[]): Feeder {
  return {
    setup: () => ({ pipelines: [{ name: 'raw', topic: 'raw', operators, to: 'shared' }] }),
    before: publishing(ORDER),
  };
}

/** A definition that gets one order. */
function defining(build: (from: From) => Stream<unknown>): Feeder {
  const setup = async (stage: Stage) => {
    const { definePipeline } = await stage.streams();
    return { handlers: [definePipeline('orders', (from) => build(from).to('shared'))] };
  };
  return { setup, before: publishing(ORDER) };
}

const IDLE = { idleMs: 1000 };
const UNPAID = { left: ofType('order'), right: ofType('payment'), withinMs: HOUR_MS, unmatched: 'left' };
const OPEN_JOIN = { use: 'join', options: { ...UNPAID, ...IDLE } };
const DAY = { days: { timezone: 'UTC' } };
const AT_ITS_START = { use: 'map', options: { time: 'data.start' } };
const AT_ITS_END = { use: 'map', options: { time: 'data.end' } };
const COPY = { name: 'copy', topic: 'between', operators: [{ use: 'map' }], to: 'shared' };

const HANDLERS = {
  'mails-without-time': mailer(withoutTime),
  'mails-with-current-time': mailer(withCurrentTime),
  'one-mail-without-time': mailer(once(withoutTime), FLOW),
  'one-mail-with-current-time': mailer(once(withCurrentTime)),
  'one-declared-mail-with-current-time': mailer(once(withCurrentTime), FLOW),
  'one-mail-before-a-restart': afterwards(mailer(once(withoutTime), FLOW), (stage) => stage.start()),
  'no-mail-yet': mailer(never),
  'no-declared-mail-yet': mailer(never, FLOW),
  'mails-that-keep-their-times': mailer(itsInput),
  'live-handler': { ...live(mailer(itsInput, { concurrency: 8 })), readers: 'all' },
  'paused-handler': afterwards(mailer(itsInput), (stage) => stage.topology.pause('raw')),
  backfill: backfill(),
  'idle-handler': { setup: mailer(never, FLOW).setup },
  'long-retry': handling({ handle: () => Promise.reject(new Error('the mail server is down')) }),
  'open-timer': handling(
    {
      handle: () => ({ timers: { remind: { afterMs: HOUR_MS } } }),
      onTimer: () => toShared(BOUNCE),
    },
    { state: true },
  ),
  'live-batches': live(handling({ handleBatch: ([first]: readonly CloudEvent[]) => toShared(first ?? null) })),
} satisfies Record<string, Feeder>;

const OPERATORS = {
  'live-map': live(operating({ use: 'map' })),
  'live-window': live(operating({ use: 'window', options: { tumbling: { sizeMs: 500 }, ...IDLE } }, AT_ITS_END)),
  'open-join': { ...operating(OPEN_JOIN), readers: 'all' },
  'open-join-without-idle': operating({ use: 'join', options: UNPAID }),
  'open-join-behind-a-copy': {
    setup: () => ({ pipelines: [{ name: 'raw', topic: 'raw', operators: [OPEN_JOIN], to: 'between' }, COPY] }),
    before: publishing(ORDER),
  },
  'open-day': operating({ use: 'window', options: { ...DAY, ...IDLE } }),
  'open-day-at-its-start': operating({ use: 'window', options: { ...DAY, ...IDLE } }, AT_ITS_START),
  'open-session': operating({ use: 'window', options: { session: { gapMs: HOUR_MS }, ...IDLE } }),
} satisfies Record<string, Feeder>;

const OTHERS = {
  nothing: { setup: () => ({}), readers: 'all' },
  'open-join-on-memory': {
    ...operating(OPEN_JOIN),
    setup: async (stage) => ({ ...(await operating(OPEN_JOIN).setup(stage)), propagator: 'memory' }),
  },
  interval: {
    setup: () => ({
      pipelines: [{ ...COPY, generator: { use: 'interval', options: { everyMs: 2700 } } }],
    }),
  },
  'merge-with-a-silent-input': {
    setup: () => ({
      topics: { silent: {} },
      pipelines: [
        { ...COPY, generator: { use: 'merge', options: { inputs: [{ topic: 'raw' }, { topic: 'silent' }] } } },
      ],
    }),
    onBeat: publishing(ORDER),
  },
  'live-definition': live(defining((from) => from('raw').scan((count) => count + 1, 0))),
  // A reader's window may not split the result of a calendar day.
  'open-defined-day': defining((from) =>
    from('raw', IDLE)
      .window({ hopping: { sizeMs: 24 * HOUR_MS, everyMs: 12 * HOUR_MS } })
      .aggregate({ count: { by: 'count' } }),
  ),
  'open-defined-join': defining((from) =>
    from('raw', IDLE).join(from('payments'), { withinMs: HOUR_MS, unmatched: 'left' }),
  ),
} satisfies Record<string, Feeder>;

const FEEDERS = { ...HANDLERS, ...OPERATORS, ...OTHERS };

export type FeederProgram = `beside-${keyof typeof FEEDERS}`;

export const FEEDER_PROGRAMS = Object.fromEntries(
  Object.entries<Feeder>(FEEDERS).map(([name, feeder]) => [`beside-${name}`, programOf(feeder)]),
) as Readonly<Record<FeederProgram, LiveProgram>>;

function programOf(feeder: Feeder): LiveProgram {
  return async (stage: Stage): Promise<void> => {
    const [readers, own] = [await readersOf(stage, feeder.readers ?? 'main'), await feeder.setup(stage)];
    await stage.start({
      ...own,
      topics: { raw: { partitions: 2 }, shared: { partitions: 2 }, late: {}, ...own.topics, ...readers.topics },
      pipelines: [...(own.pipelines ?? []), ...readers.pipelines],
      handlers: [...(own.handlers ?? []), ...(readers.handlers ?? [])],
    });
    await feeder.before?.(stage);
    await stage.live(SECONDS, async (beat) => {
      await feeder.onBeat?.(stage);
      await logIn(stage, beat);
    });
  };
}
