/** The programs whose cost both builds show. Each runs with a price list of any length, and may use only what the last release has. */

import type { App, AppOptions } from 'threadkeeper';
import type { CloudEvent, OperatorScope } from 'threadkeeper/plugin';
import type { From, Stream } from 'threadkeeper/streams';
import type { Build } from '../../release/behaviour/scene.ts';
import { unchecked } from '../../support/unchecked.ts';

export type Prices = Record<string, { cents: number }>;

/** What a program is built from. */
export interface Kit {
  readonly build: Build;
  streams(): Promise<typeof import('threadkeeper/streams')>;
  /** Call it for each result. Both builds must count the same. */
  onResult(): void;
}

export interface Running {
  readonly handlers?: AppOptions['handlers'];
  readonly pipelines?: readonly object[];
  /** Hands these events to the app, and resolves once it has handled them. */
  work(app: App, events: readonly Input[]): Promise<void>;
}

export type Input = {
  readonly type: 'list' | 'order' | 'payment';
  readonly partitionkey: string;
  readonly time: string;
  readonly data: unknown;
};

export interface Program {
  /** With `event`, each event has the list. Otherwise only a first event of the type `list` has it. An `entry` that events only read is longer than a `state`. */
  readonly listIn: 'event' | 'state' | 'entry';
  create(kit: Kit): Running | Promise<Running>;
}

const PUBLISH_MAX = 200;
const SECOND = { tumbling: { sizeMs: 1000 } };
const ofType = (is: string) => ({ part: 'type', is });
const pricesIn = (value: unknown) => unchecked<Prices>(value);
const firstPrice = (value: unknown) => pricesIn(value).p0?.cents ?? 0;
const withNewPrice = (value: unknown): Prices => ({ ...pricesIn(value), p0: { cents: firstPrice(value) + 1 } });

function throughPipelines(...names: readonly string[]): Running['work'] {
  return async (app, events) => {
    for (let at = 0; at < events.length; at += PUBLISH_MAX) await app.publish('in', events.slice(at, at + PUBLISH_MAX));
    for (const name of names) await app.catchUp(name);
  };
}

function counting(topic: string, kit: Kit) {
  return { name: topic, topic, handler: { use: () => kit.onResult(), threads: 0 } };
}

type Apply = (event: CloudEvent, state: OperatorScope['state']) => unknown;

/** An operator of the user's. It passes on what `apply` returns as the event's data, unless that is undefined. */
function own(apply: Apply, { stateless }: { stateless: boolean }) {
  const create = () => ({
    apply(event: CloudEvent, { state }: OperatorScope) {
      const data = apply(event, state);
      return data === undefined ? [] : [{ event: { ...event, data }, topic: null }];
    },
  });
  return (kit: Kit, at: number) => ({ use: kit.build.plugin.defineOperator({ name: `own-${at}`, stateless, create }) });
}

const mapping = (change: (data: unknown) => unknown) => own(({ data }) => change(data), { stateless: true });
const builtIn = (use: string, options: object) => () => ({ use, options });

function keeping(onOrder: Apply) {
  const apply: Apply = (event, state) => {
    if (event.type !== 'list') return onOrder(event, state);
    state.put('list', unchecked(event.data));
    return undefined;
  };
  return own(apply, { stateless: false });
}

function operators(listIn: Program['listIn'], ...steps: readonly ((kit: Kit, at: number) => object)[]): Program {
  const create = (kit: Kit) => ({
    pipelines: [{ ...counting('in', kit), operators: steps.map((step, at) => step(kit, at)) }],
    work: throughPipelines('in'),
  });
  return { listIn, create };
}

function handler(listIn: Program['listIn'], onOrder: (event: CloudEvent, state: unknown) => object): Program {
  const create = (kit: Kit) => {
    const handle = (event: CloudEvent, { state }: { state?: unknown }) => {
      kit.onResult();
      return event.type === 'list' ? { state: event.data } : onOrder(event, state);
    };
    const definition = kit.build.plugin.defineHandler({ name: 'in', state: true, create: () => ({ handle }) });
    return { handlers: [definition], pipelines: [counting('out', kit)], work: throughPipelines('in', 'out') };
  };
  return { listIn, create };
}

function definition(listIn: Program['listIn'], build: (input: Stream<unknown>) => Stream<unknown>): Program {
  const create = async (kit: Kit) => {
    const { definePipeline } = await kit.streams();
    const defined = definePipeline('in', (from: From) => build(from('in')).to('out'));
    return { handlers: [defined], pipelines: [counting('out', kit)], work: throughPipelines('in', 'out') };
  };
  return { listIn, create };
}

function runs(define: (workflow: Build['workflow']) => Parameters<Build['workflow']['runsOf']>[1]): Program {
  const create = ({ build: { workflow }, onResult }: Kit): Running => {
    const defined = define(workflow);
    const work: Running['work'] = async (app, events) => {
      const handle = workflow.runsOf(app, defined);
      const run = async ({ data, time }: Input) => {
        await handle.start(data, { key: time });
        await handle.result(time).then(onResult);
      };
      for (let at = 0; at < events.length; at += PUBLISH_MAX)
        await Promise.all(events.slice(at, at + PUBLISH_MAX).map(run));
    };
    return { handlers: [defined], work };
  };
  return { listIn: 'event', create };
}

const only = (input: Stream<unknown>, type: string) =>
  input.filter((_, { event }) => event.type === type, { deletes: false });
const LOOKUP = builtIn('lookup', { table: ofType('list') });
const rowOf = (data: unknown) => unchecked<{ row: Prices }>(data).row;
const same = (data: unknown) => data;

export const PROGRAMS: Readonly<Record<string, Program>> = {
  'events: to a handler': operators('event'),
  'events: emitted again': handler('event', (event) => ({ events: [{ topic: 'out', event }] })),
  'events: through built-in operators': operators(
    'event',
    builtIn('filter', { where: { part: 'data.p0.cents', above: 0 } }),
    builtIn('map', { data: { prices: 'data' } }),
    builtIn('dedupe', { by: ['id'], withinMs: 1000 }),
  ),
  'events: through own operators': operators('event', mapping(same), mapping(same), mapping(firstPrice)),
  'handler state: read': handler('state', (_, state) => ({ reply: firstPrice(state) })),
  'handler state: changed': handler('state', (_, state) => ({ state: withNewPrice(state) })),
  'operator entry: read': operators(
    'entry',
    keeping((_, state) => firstPrice(state.get('list'))),
  ),
  'operator entry: read beside a count': operators(
    'entry',
    keeping((_, state) => {
      state.put('count', Number(state.get('count') ?? 0) + 1);
      return firstPrice(state.get('list'));
    }),
  ),
  'operator entry: changed': operators(
    'state',
    keeping((_, state) => {
      state.put('list', withNewPrice(state.get('list')));
      return 1;
    }),
  ),
  'lookup row: read': operators('entry', LOOKUP, builtIn('map', { data: { cents: 'data.row.p0.cents' } })),
  'lookup row: passed on': operators(
    'entry',
    LOOKUP,
    mapping(same),
    mapping((data) => firstPrice(rowOf(data))),
  ),
  'window: sum': operators(
    'event',
    builtIn('window', { ...SECOND, aggregates: { sum: { by: 'sum', of: 'data.p0.cents' } } }),
  ),
  'window: last value': operators(
    'event',
    builtIn('window', { ...SECOND, aggregates: { last: { by: 'last', of: 'data' } } }),
  ),
  'window: join': operators(
    'event',
    builtIn('join', { left: ofType('order'), right: ofType('payment'), withinMs: 150 }),
  ),
  'definition: steps': definition('event', (input) => input.map(same).filter(Boolean).map(firstPrice)),
  'definition: total': definition('state', (input) =>
    input.scan((total, value) => (total === null ? value : withNewPrice(total)), null as unknown).map(firstPrice),
  ),
  'definition: state read': definition('entry', (input) =>
    input.process({
      handle: (value, { state }) => (state === undefined ? { state: value } : { emit: [firstPrice(state)] }),
    }),
  ),
  'definition: lookup row': definition('entry', (input) =>
    only(input, 'order')
      .lookup(only(input, 'list'))
      .map(({ right }) => firstPrice(right)),
  ),
  'definition: reduced window': definition('event', (input) =>
    input
      .window(SECOND)
      .reduce((_, value) => value, null as unknown)
      .map(({ value }) => firstPrice(value)),
  ),
  'job: data': runs(({ defineJob }) => defineJob({ name: 'job', run: ({ data }) => firstPrice(data) })),
  'job: data and result': runs(({ defineJob }) => defineJob({ name: 'job', run: ({ data }) => data })),
  'workflow: result of a step': runs(({ defineWorkflow }) =>
    defineWorkflow({
      name: 'flow',
      version: 1,
      run: ({ data }, { step }) => step('copy', () => data).then(firstPrice),
    }),
  ),
};
