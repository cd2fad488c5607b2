/** The state of closed windows in a real app: through restarts, deploys, a growth and an erase, on threads and on Kafka. */

import { writeFileSync } from 'node:fs';
import { Admin } from '@platformatic/kafka';
import { definePipeline, type WindowKind } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { moduleUrl } from '../../../runtime/kit/own-files.ts';
import { eventually } from '../../support/eventually.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { grow } from '../../support/growth-results.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';
import { afterCall, Site } from './backfill-support.ts';
import { at, numbers, START_MS, SUM, TEN_SECONDS } from './support.ts';

const t = suite('scenario/streams/closed-windows', { timeoutMs: 120_000 });
const site = new Site();
t.after.each(() => site.close());
t.after(() => site.directory.remove());

const ONE = { topics: { numbers: { partitions: 1 } } };
const USERS = { ...SUM, users: { by: 'distinct', of: (value: number) => value } } as const;
/** More than a window's own entry holds. Their sum is 190. */
const membersOf = (key: string) => Array.from({ length: 20 }, (_, value) => at(5, key, value));

interface Variant {
  readonly kind?: WindowKind<number>;
  readonly options?: { readonly lateMs?: number; readonly name?: string };
  readonly rules?: object;
  readonly historyMs?: number;
  readonly to?: string;
  /** Whether its backfill has to wait for a command. */
  readonly waits?: true;
}

function defined({ kind = TEN_SECONDS, options, rules = USERS, historyMs = 1e6, to, waits }: Variant = {}) {
  return definePipeline('p', (from) => {
    const values = waits ? afterCall(from(numbers)) : from(numbers);
    const results = values.window(kind, options).aggregate(unchecked<typeof USERS>(rules));
    results.keep({ historyMs });
    if (to !== undefined) results.to(to);
  });
}

async function feed(app: Runtime, ...events: ReturnType<typeof at<number>>[]): Promise<Runtime> {
  await app.publish(numbers, events);
  await app.catchUp('p');
  return app;
}

/** The start, the sum and the users of each window, and then the number of dead letters. */
async function seen(app: Runtime, key = 'a'): Promise<readonly unknown[]> {
  const results = await app.historyOf<{ start: string; sum: number; users: number; partial?: true }>('p', key);
  const lines = results.map(
    ({ start, sum, users, partial }) =>
      `${(Date.parse(start) - START_MS) / 1000}: ${sum} ${users}${partial ? ' partial' : ''}`,
  );
  return [...lines, (await app.deadLetters('p')).length];
}

async function entriesIn(app: Runtime): Promise<number> {
  const steps = (await app.status()).pipelines.pipelines[0]?.steps ?? [];
  return steps.find(({ name }) => name === 'window')?.state?.entries ?? Number.NaN;
}

const RESIZED = { kind: { tumbling: { sizeMs: 20_000 } } };
const COUNTED = { rules: { ...SUM, users: { by: 'count' } } };
const GONE = ['0: 190 20 partial', 1];
const DEPLOYS: Readonly<Record<string, readonly [before: Variant, after: Variant, expected: readonly unknown[]]>> = {
  'a restart continues a closed window': [{}, {}, ['0: 290 21', 0]],
  'so does a deploy that removes lateMs': [{ options: { lateMs: 100_000 } }, {}, ['0: 290 21', 0]],
  'so does one that removes an aggregate': [{}, { rules: SUM }, ['0: 290 undefined', 0]],
  'an added aggregate makes the new result partial': [{ rules: SUM }, { waits: true }, ['0: 290 1 partial', 0]],
  'so does one with another by': [{}, { ...COUNTED, waits: true }, ['0: 290 1 partial', 0]],
  'a window that has closed while it wrote to a topic is gone': [{ to: 'out' }, {}, GONE],
  'so is one that has closed under another name': [
    { options: { name: 'a' } },
    { options: { name: 'b' }, waits: true },
    GONE,
  ],
  'a window of another size does not begin with a late value': [{}, { ...RESIZED, waits: true }, GONE],
  'the backfill of that deploy counts it': [{}, RESIZED, ['0: 290 21', 0]],
};

for (const [title, [before, after, expected]] of Object.entries(DEPLOYS))
  t(title, async () => {
    await feed(await site.deploy(defined(before), ONE), ...membersOf('a'), at(25, 'b', 1));
    const app = await feed(await site.deploy(defined(after), ONE), at(90, 'b', 1), at(6, 'a', 100));
    assert.equal(await seen(app), expected);
  });

t('a value whose first hopping window is gone counts in the open one, and is a dead letter too', async () => {
  const kind = { hopping: { sizeMs: 20_000, everyMs: 10_000 } };
  await feed(await site.deploy(defined({ kind, to: 'out' }), ONE), at(15, 'a', 1), at(25, 'b', 1));
  const app = await feed(await site.deploy(defined({ kind }), ONE), at(16, 'a', 2), at(90, 'b', 1));
  assert.equal(await seen(app), ['0: 1 1 partial', '10: 3 2', 1]);
});

t('a renamed window takes late values again after a backfill', async () => {
  await feed(await site.deploy(defined({ options: { name: 'a' } }), ONE), ...membersOf('a'), at(25, 'b', 1));
  const app = await feed(await site.deploy(defined({ options: { name: 'b' } }), ONE), at(6, 'a', 100));
  await app.backfill('p');
  assert.equal(await seen(await feed(app, at(7, 'a', 1000))), ['0: 1290 22', 0]);
});

t('a longer history does not begin a forgotten window again', async () => {
  await feed(
    await site.deploy(defined({ historyMs: 10_000, waits: true }), ONE),
    at(5, 'a', 1),
    at(15, 'a', 2),
    at(90, 'b', 1),
    at(105, 'b', 1),
  );
  const app = await feed(await site.deploy(defined({ waits: true }), ONE), at(6, 'a', 4), at(16, 'a', 8));
  assert.equal(await seen(app), ['10: 10 2', 1]);
});

t('a deploy that adds to deletes the closed windows, and they count as gone after its rollback', async () => {
  await feed(await site.deploy(defined(), ONE), ...membersOf('a'), at(25, 'b', 1));
  const writing = await feed(await site.deploy(defined({ to: 'out' }), ONE), at(26, 'b', 1));
  await eventually(async () => (await entriesIn(writing)) < 10);
  assert.equal(await seen(await feed(await site.deploy(defined(), ONE), at(6, 'a', 100))), GONE);
});

t("an erase deletes a key's closed windows with their members", async () => {
  const app = await feed(await site.deploy(defined(), ONE), ...membersOf('a'), at(25, 'b', 1));
  assert.ok((await entriesIn(app)) > 20);
  await app.erase(['a']);
  await eventually(async () => (await entriesIn(app)) < 10);
  assert.equal(await seen(await feed(app, at(6, 'a', 100))), ['0: 100 1', 0]);
});

t('closed windows follow their keys when the topic grows', async () => {
  const keys = ['a', 'b', 'c', 'd', 'e', 'f'];
  const app = await feed(
    await site.deploy(defined()),
    ...keys.flatMap(membersOf),
    ...keys.map((key) => at(25, key, 1)),
  );
  await grow(app, 3, 'numbers');
  await feed(app, ...keys.flatMap((key) => [at(6, key, 19), at(6, key, 100)]));
  for (const key of keys) assert.equal(await seen(app, key), ['0: 309 21', 0]);
});

t('on a thread and on Kafka, a late value counts, until a retention that is set later takes the members', async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const server = await start({
    config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1, kafkaPort } },
    log() {},
  });
  const file = `${site.directory.path}/users.mjs`;
  writeFileSync(
    file,
    `import { definePipeline } from ${JSON.stringify(moduleUrl('../../../plugins/streams/index.ts', import.meta.url))};
    export default definePipeline('p', (from) => from('numbers').window({ tumbling: { sizeMs: 10_000 } })
      .aggregate({ sum: { by: 'sum', of: Number }, users: { by: 'distinct', of: Number } }).keep({ historyMs: 1e6 }), { threads: 1, file: import.meta.url });`,
  );
  const definition = (await import(file)).default;
  const brokers = `127.0.0.1:${kafkaPort}`;
  const onKafka = { propagator: { use: 'kafka', options: { brokers, partitions: 1 } }, topics: {} };
  const admin = new Admin({ clientId: 'test', bootstrapBrokers: [brokers] });
  try {
    const first = await feed(await site.deploy(definition, onKafka), ...membersOf('a'), at(25, 'b', 1));
    assert.equal(await seen(await feed(first, at(6, 'a', 100))), ['0: 290 21', 0]);
    const configs = [{ name: 'retention.ms', configOperation: 0 as const, value: '1000' }];
    await admin.incrementalAlterConfigs({ resources: [{ resourceType: 2, resourceName: 'numbers', configs }] });
    const app = await site.deploy(definition, onKafka);
    await eventually(async () => (await entriesIn(app)) < 10, { withinMs: 30_000 });
    assert.equal(await seen(await feed(app, at(6, 'a', 1))), ['0: 290 21 partial', 1]);
  } finally {
    await site.close();
    await Promise.all([admin.close(), server.close()]);
  }
});

t.run();
