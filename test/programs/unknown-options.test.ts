/** Walks the public API: each call and definition refuses an option that it does not have, and has each one that its type declares. */

import { firstValueFrom, isObservable } from 'rxjs';
import { defineApp, start } from 'threadkeeper';
import * as recipes from 'threadkeeper/client';
import { defineHandler, definePlugin, fields, type PluginApp } from 'threadkeeper/plugin';
import { definePipeline, type Stream } from 'threadkeeper/streams';
import { generatorChecks, propagatorChecks, startTestEnsemble, testTopology } from 'threadkeeper/testing';
import { defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { propertiesOf } from '../../core/kit/properties.ts';
import { findOptionsParameters, type OptionsParameter } from '../release/public-options.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('programs/unknown options', { timeoutMs: 180_000 });
const UNKNOWN = 'notAnOption';
/** The call fails before it connects. */
const ADDRESS = '127.0.0.1:1';
/** `pause` has this member only so that it also takes the index that `map` passes. */
const MAP_INDEX = 'toFixed';
const WAIT_MS = 5000;

/** The parameters that look like options to the walk, and why it leaves them out. */
const LEFT_OUT: readonly (readonly [RegExp, string])[] = [
  [/Error\(/, 'a TypeError would replace the error that you are about to throw'],
  [/^(\w+Context|Entries|EventLogAccess|ExternalTopic)\./, 'only a running step has one'],
  [/^(RuntimeOperations|RunsRuntime|TypedRuns)\./, 'a view of a class that the walk calls'],
  [
    /^(runsOf\(1|clientConnectString|loadLimit|placeByModulo|backoffMs|emitIdOf|eventTimeMs|EventClock|Pipelines.unfinished)/,
    'it reads a part of a larger value',
  ],
  [/\.peekUntil/, "only a job's handle calls it"],
];

/** The same for the options that are objects. */
const NESTED_LEFT_OUT: readonly (readonly [RegExp, string])[] = [
  [/\.(schema|reply|state|options|input|clock|log|file|concurrency|edited|wanted)$/, 'a value, and not options'],
  [/^startTestEnsemble\(0\)\.from$/, 'a snapshot'],
  [/\.(historyOf|read)\(\d\)\.(from|to)$/, 'a time'],
  [
    /(consumer?\(1\)\.from|[cC]lient\(\d\)\.retry|connect\(1\)\.retry|Pipelines\.redrive\(0\)\.filter)$/,
    'it needs other options, so a later test has it',
  ],
  [/^define\w+\(0\)\.(limits|config)$/, 'the start checks it, as it does the rc file'],
];

const run = (): void => {};
const folder = makeTemporaryDirectory('unknown-options');
const quiet = { env: {}, log() {} };
const order = defineWorkflow({ name: 'order', async run() {} });
const pluginApps: PluginApp[] = [];
const plugins = [definePlugin({ name: 'caller', apply: (host) => void pluginApps.push(host.app) })];
const config = { ensemble: { dataDir: folder.path, replicas: 1, clientPort: null }, topics: { positions: {} } };
const runtime = await start({ config, ...quiet });
const guest = await joinRuntime({ config, ...quiet });
const app = defineApp({ config: { ensemble: { inMemory: true } }, plugins, signals: false, ...quiet });
await app.start();
const topology = await testTopology({ handlers: [order] });
const ensemble = await startTestEnsemble();
const client = ensemble.client();
const mutex = new recipes.InterProcessMutex(client, '/mutex');

t.after(async () => {
  await Promise.all([app.stop(), guest.stop(), topology.close(), ensemble.close()]);
  await runtime.close();
  folder.remove();
});

/** By the name of their exported type. Any other is a recipe that needs only a client and a path. */
const RECEIVERS: Readonly<Record<string, unknown>> = {
  App: app,
  Runtime: runtime,
  RemoteRuntime: guest,
  PluginApp: pluginApps[0],
  TestTopology: topology,
  TestEnsemble: ensemble,
  Pipelines: runtime.pipelines,
  LiveConfig: runtime.liveConfig,
  Runs: runsOf(topology, order),
  RunsHandle: runsOf(topology, order),
  Past: client,
  Client: client,
  ObservableClient: client,
  LocalClient: await ensemble.client({ reads: 'local' }),
  PastView: client.at(1),
  ConfigNode: new recipes.ConfigMap(client, '/config').node('limit', fields({})),
  InterProcessLock: mutex,
  InterProcessMutex: mutex,
  InterProcessMultiLock: new recipes.InterProcessMultiLock([mutex]),
  InterProcessSemaphoreV2: new recipes.InterProcessSemaphoreV2(client, '/leases', 1),
  DistributedDoubleBarrier: new recipes.DistributedDoubleBarrier(client, '/pair', 2),
  GroupMember: new recipes.GroupMember(client, '/group', 'ada'),
  LeaderSelector: new recipes.LeaderSelector(client, '/selector', run),
  Migrations: new recipes.Migrations(client, '/migrations', []),
  SharedCount: new recipes.SharedCount(client, '/count', 0),
};

/** The other arguments of the calls that check those first. Elsewhere, each is a path. */
const ARGUMENTS: Readonly<Record<string, (options: object, stream: unknown) => readonly unknown[]>> = {
  defineJob: (options) => [{ name: 'mail', run, ...options }],
  defineWorkflow: (options) => [{ name: 'order', run, ...options }],
  definePipeline: (options) => ['visits', run, options],
  connect: (options) => [ADDRESS, options],
  Client: (options) => [ADDRESS, options],
  ObservableClient: (options) => [ADDRESS, options],
  ...Object.fromEntries(
    ['Client', 'ObservableClient', 'LocalClient'].map((owner) => [
      `${owner}.multi`,
      (options: object) => [[], options],
    ]),
  ),
  runsOf: (options) => [topology, order, options],
  'Stream.scan': (options) => [run, 0, options],
  'Stream.filter': (options) => [run, options],
  'Stream.mapAsync': (options) => [run, options],
  'Stream.groupBy': (options) => [run, options],
  'Stream.window': (options) => [{ tumbling: { sizeMs: 1 } }, options],
  'Stream.join': (options, other) => [other, options],
  'Stream.lookup': (options, other) => [other, options],
  'Stream.combineLatest': (options, other) => [other, options],
  'Stream.to': (options) => ['results', options],
};

/** @property inside  the option that has the unknown one */
type Tried = OptionsParameter & { readonly inside?: string };

const nameOf = ({ owner, method }: OptionsParameter): string => (method === null ? owner : `${owner}.${method}`);
const titleOf = (parameter: OptionsParameter): string => `${nameOf(parameter)}(${parameter.position})`;

function argumentsOf(parameter: Tried, stream?: unknown): readonly unknown[] {
  const options = parameter.inside === undefined ? { [UNKNOWN]: 1 } : { [parameter.inside]: { [UNKNOWN]: 1 } };
  const paths = Array.from({ length: parameter.position }, () => (parameter.owner === 'LiveConfig' ? {} : '/path'));
  return ARGUMENTS[nameOf(parameter)]?.(options, stream) ?? [...paths, options];
}

function invoke(receiver: unknown, name: string, args: readonly unknown[]): unknown {
  const callable: (...args: unknown[]) => unknown = unchecked(propertiesOf(receiver)[name]);
  return /^[A-Z]/.test(name) ? Reflect.construct(callable, args) : Reflect.apply(callable, receiver, args);
}

function defineWithStep(parameter: Tried, step: string): unknown {
  return definePipeline('visits', (from) => {
    const made = invoke(from('pages'), step, argumentsOf(parameter, from('users')));
    const stream = propertiesOf(made).aggregate ? invoke(made, 'aggregate', [{ count: { by: 'count' } }]) : made;
    return unchecked<Stream<unknown>>(stream).to('results');
  });
}

async function call(parameter: Tried): Promise<unknown> {
  const { entry, owner, method } = parameter;
  if (method === null) return invoke(await import(entry), owner, argumentsOf(parameter));
  if (owner === 'Stream') return defineWithStep(parameter, method);
  const receiver = RECEIVERS[owner] ?? invoke(recipes, owner, [client, '/recipe']);
  const result = invoke(receiver, method, argumentsOf(parameter));
  if (isObservable(result)) return await firstValueFrom(result);
  const iterable = unchecked<Partial<AsyncIterable<unknown>> | undefined>(result);
  return await (iterable?.[Symbol.asyncIterator]?.().next() ?? result);
}

/** @returns what is wrong with the call's response to an unknown option */
async function faultIn(parameter: Tried): Promise<string | null> {
  const waits = new Promise((resolve) => setTimeout(resolve, WAIT_MS, 'it waits').unref());
  const message = String(await Promise.race([call(parameter).then(() => 'it ignores it', String), waits]));
  if (!message.includes(UNKNOWN)) return message;
  // The steps of a stream and the test ensemble have schemas, which refuse it in their own words.
  if (!message.includes('has no option') || parameter.inside !== undefined) return null;
  const listed: readonly string[] = message.match(/[\w$]+/g) ?? [];
  const missing = parameter.names.filter((name) => !listed.includes(name) && name !== MAP_INDEX);
  return missing.length === 0 ? null : `it does not list ${missing.join(', ')}: ${message}`;
}

t(
  'each call and definition refuses an unknown option, also inside an option, and lists all that its type has',
  async () => {
    const parameters = findOptionsParameters();
    const titles = parameters.map(titleOf);
    for (const title of ['App.cancel(1)', 'defineHandler(0)', 'Stream.join(1)'])
      assert.ok(titles.includes(title), title);
    const faults = LEFT_OUT.flatMap(([pattern]) =>
      titles.some((one) => pattern.test(one)) ? [] : `nothing is ${pattern}`,
    );
    for (const parameter of parameters.filter((one) => !LEFT_OUT.some(([pattern]) => pattern.test(titleOf(one))))) {
      const fault = await faultIn(parameter);
      if (fault !== null) faults.push(`${titleOf(parameter)}: ${fault}`);
      for (const inside of parameter.nested) {
        const title = `${titleOf(parameter)}.${inside}`;
        const inner = NESTED_LEFT_OUT.some(([pattern]) => pattern.test(title))
          ? null
          : await faultIn({ ...parameter, inside });
        if (inner !== null) faults.push(`${title}: ${inner}`);
      }
    }
    assert.is(faults.join('\n'), '');
  },
);

t("the options of a run's start, which its type spreads, are checked too", async () => {
  await assert.rejects(runsOf(topology, order).start(1, unchecked({ delay: 5 })), /start has no option "delay"/);
});

t('an invalid position is refused, and moves no group', async () => {
  const consumer = await runtime.consumer('positions', { group: 'reader', ack: 'manual' });
  for (const place of [new Date(), 'earliest', { time: 5 }, { offset: 1, partition: 0 }, { timeMs: Number.NaN }]) {
    await assert.rejects(consumer.seek(unchecked(place)), /seek: expected "start", "end"/);
    await assert.rejects(
      runtime.consumer('positions', unchecked({ group: 'new', from: place, ack: 'manual' })),
      /from: expected/,
    );
    assert.throws(
      () => runtime.consume('positions', unchecked<never>({ group: 'new', from: place }), run),
      /from: expected/,
    );
  }
  await consumer.close();
});

t('an emitted event whose key is beside it fails, and is not stored without that key', async () => {
  const events = [{ topic: 'keyed', event: { type: 'order' }, key: 'ada' }];
  const emitting = await testTopology({ pipelines: [{ name: 'keyed', topic: 'keyed', handler: () => ({ events }) }] });
  await assert.rejects(emitting.request('keyed', { type: 'start' }), /events\[0\] has no option "key".*partitionkey/);
  await emitting.close();
});

t('so is one that the walk does not reach', async () => {
  const more = { [UNKNOWN]: 1 };
  const withFlow = (flow: object) =>
    testTopology({ handlers: [defineHandler({ name: 'flowing', flow: () => flow, create: () => ({ handle: run }) })] });
  const pipelines = [{ name: 'reader', topic: 'read', handler: run }];
  const redriving = await start({ config: { ensemble: { inMemory: true, clientPort: null }, pipelines }, ...quiet });
  const discovery = new recipes.ServiceDiscovery(client, '/services');
  const calls = [
    () => ensemble.client({ tls: unchecked(more) }),
    () => ensemble.client({ credentials: [unchecked({ scheme: 'digest', auth: 'ada:secret', ...more })] }),
    () => client.multi([unchecked({ type: 'delete', path: '/mutex', ...more })]),
    () => client.multiRead([unchecked({ type: 'getData', path: '/', ...more })]),
    () => client.reconfig(unchecked({ leaving: [3], ...more })),
    () => discovery.register({ name: 'shop', address: 'here', ...more }),
    () => withFlow(more),
    () => testTopology({ handlers: [defineWorkflow({ name: 'limited', limits: unchecked(more), async run() {} })] }),
    () => redriving.pipelines.redrive({ pipeline: 'reader', filter: unchecked(more) }),
    () => withFlow({ outputs: [{ topic: 'out', option: 'to', gets: 'all', ...more }] }),
    () => withFlow({ listens: { host: 'here', port: 1, ...more } }),
    () =>
      definePipeline('visits', (from) =>
        from('pages')
          .window({ session: { gapMs: 1, ...more } })
          .aggregate({ n: { by: 'count' } })
          .keep(),
      ),
    () => startTestEnsemble({ topics: { orders: unchecked(more) } }),
    () => ensemble.cut({ client, ...more }),
    () => generatorChecks({ use: 'interval', send: run, ...more }),
    () => propagatorChecks({ use: 'memory', ...more }),
    () => defineApp({ remote: unchecked({ [UNKNOWN]: 'http://worker' }) }),
    () => ensemble.client({ retry: unchecked({ type: 'forever', [UNKNOWN]: 3 }) }),
    () => ensemble.client({ sasl: unchecked({ user: 'ada', password: 'secret', [UNKNOWN]: 1 }) }),
    () => app.reprocess('visits', { from: unchecked({ offset: 0, [UNKNOWN]: 1 }) }),
  ];
  try {
    for (const one of calls) await assert.rejects((async () => await one())(), new RegExp(UNKNOWN), String(one));
  } finally {
    await redriving.close();
  }
});

t('an event fails if a timer, a znode or a reply in its result has an unknown option', async () => {
  const more = { [UNKNOWN]: 1 };
  const results: readonly ((to: string | null) => object)[] = [
    () => ({ timers: { remind: { afterMs: 1, ...more } } }),
    () => ({ znodes: [{ type: 'put', path: '/a', data: '', ...more }] }),
    (to) => ({ replies: [{ to, ...more }] }),
  ];
  const use = defineHandler({
    name: 'nested',
    state: true,
    create: () => ({ handle: ({ data }, { replyLater }) => results[Number(data)]?.(replyLater()), onTimer: run }),
  });
  const nested = await testTopology({ pipelines: [{ name: 'nested', topic: 'nested', handler: { use } }] });
  for (const data of results.keys())
    await assert.rejects(nested.request('nested', { type: 'try', partitionkey: 'a', data }), /no option "notAnOption"/);
  await nested.close();
});

t("so does a value, for such a timer of a stream's process", async () => {
  const timers = { remind: { afterMs: 1, [UNKNOWN]: 1 } };
  const stream = definePipeline('reminders', (from) =>
    from('carts')
      .process({ handle: () => ({ timers }), onTimer: run })
      .to('mails'),
  );
  const reminders = await testTopology({ handlers: [stream] });
  await reminders.publish('carts', { type: 'cart', partitionkey: 'ada' });
  assert.match(JSON.stringify(await reminders.deadLetters('reminders')), /a timer has no option/);
  await reminders.close();
});

t('a refusal suggests the nearest name, and an undefined option is no mistake', async () => {
  await assert.rejects(
    app.lock('/report', run, unchecked({ timeout: 0 })),
    /lock has no option "timeout": use timeoutMs, signal. Did you mean timeoutMs\?$/,
  );
  await assert.rejects(
    app.lock('/report', run, unchecked(5000)),
    /lock needs an object for its options, found a number/,
  );
  assert.is(await app.lock('/report', () => 'ran', unchecked({ timeout: undefined })), 'ran');
});

t.run();
