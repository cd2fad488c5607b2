// timeout: 900s
/** This build continues the windows, joins, lookups and dedupes of earlier releases. Release 0.1.1 keeps no copy of that state on disk. */

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Runtime } from 'threadkeeper';
import { eventually } from '../support/eventually.ts';
import { filesWith } from '../support/marked-files.ts';
import { builtRelease, entryFile, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('release/operator-state', { timeoutMs: 400_000 });
const ROOTS = {
  new: THIS_CHECKOUT,
  last: await builtRelease(RELEASES['0.1.4']),
  '0.1.1': await builtRelease(RELEASES['0.1.1']),
};
const HOUR_MS = 3_600_000;
const ofType = (is: string) => ({ part: 'type', is });
const OPERATORS = {
  window: { tumbling: { sizeMs: HOUR_MS } },
  join: { left: ofType('order'), right: ofType('payment'), withinMs: HOUR_MS },
  lookup: { table: ofType('order') },
  dedupe: { by: ['partitionkey'], withinMs: HOUR_MS },
};
type Name = keyof typeof OPERATORS;
const NAMES = Object.keys(OPERATORS) as Name[];

let folder: TemporaryDirectory;
let app: Runtime;
let lines: string[];
let results: string[];

t.before.each(() => {
  [folder, results] = [makeTemporaryDirectory('release-operator-state'), []];
  process.env.TK_TEST_OPERATOR_CACHE_BYTES = '500';
});
t.after.each(async () => {
  await app.close();
  delete process.env.TK_TEST_OPERATOR_CACHE_BYTES;
  folder.remove();
});

function describe({ type, partitionkey: key, data }: { type: string; partitionkey?: string; data?: unknown }): string {
  const { count, left, row } = unchecked<Record<string, unknown>>(data);
  if (type === 'window' || type === 'join') return `${type} ${key} ${JSON.stringify(count ?? left)}`;
  return row === undefined ? `dedupe ${key}` : `lookup ${key} ${JSON.stringify(row)}`;
}

async function deploy(age: keyof typeof ROOTS, options: object = {}): Promise<void> {
  await app?.stop();
  lines = [];
  const { start }: typeof import('threadkeeper') = await import(pathToFileURL(entryFile(ROOTS[age], '.')).href);
  const list = (event: Parameters<typeof describe>[0]) => void results.push(describe(event));
  const pipelines = [
    ...NAMES.map((name) => ({ name, topic: 'in', operators: [{ use: name, options: OPERATORS[name] }], to: 'out' })),
    { name: 'list', topic: 'out', handler: { use: list, threads: 0 } },
  ];
  const config = { ensemble: { replicas: 1, clientPort: 0 }, propagator: { use: 'log', options }, pipelines };
  app = await start({ config: unchecked(config), cwd: folder.path, env: {}, log: (_, text) => void lines.push(text) });
}

/** @returns the new results, sorted */
async function send(type: string, keys: readonly string[], minute: number, data: unknown = { minute }) {
  const time = new Date(Date.UTC(2024, 0, 1) + 60_000 * minute).toISOString();
  await app.publish(
    'in',
    keys.map((partitionkey) => ({ type, partitionkey, time, data: data ?? null })),
  );
  for (const name of [...NAMES, 'list']) await app.catchUp(name);
  return results.splice(0).sort();
}

const paid = (key: string, minute: number) => [
  `join ${key} {"minute":${minute}}`,
  `lookup ${key} {"minute":${minute}}`,
];

for (const old of ['last', '0.1.1'] as const)
  t(`this build continues the windows, joins, lookups and dedupes of the ${old} release`, async () => {
    await deploy(old);
    assert.equal(await send('order', ['a'], 0), ['dedupe a']);
    await deploy('new');
    assert.equal(await send('payment', ['a'], 1), paid('a', 0));
    assert.equal(await send('order', ['b'], 2), ['dedupe b']);
    await deploy('new');
    assert.equal(await send('payment', ['a', 'b'], 5), [...paid('a', 0), ...paid('b', 2)].sort());
    assert.equal(await send('order', ['d'], 61), ['dedupe d', 'window a 3', 'window b 2']);
    assert.not.match(lines.join(), 'restoring');
  });

t('a copy of the last release notices a reprocess by release 0.1.1 after it', async () => {
  await deploy('last');
  await send('order', ['a'], 0);
  await deploy('0.1.1');
  for (const name of NAMES) await app.reprocess(name, { from: 'end' });
  await deploy('new');
  assert.equal(await send('payment', ['a'], 1), ['dedupe a', 'lookup a null']);
  assert.equal(await send('order', ['d'], 61), ['dedupe d', 'window a 1']);
});

t('and tombstones that compaction has removed meanwhile', async () => {
  const quick = { segmentBytes: 1 << 16 };
  const others = Array.from({ length: 200 }, (_, at) => `other-${at}`);
  const rowFiles = () => filesWith(folder.path, 'deleted').filter((path) => path.includes(join('lookup.state')));
  await deploy('last', quick);
  await send('order', ['deleted', 'a'], 0);
  const kafkaConfigs = { 'delete.retention.ms': '1' };
  await (await app.eventLog()).openTopic('lookup.state', { kafkaConfigs });
  await deploy('0.1.1', quick);
  await send('order', ['deleted'], 1, null);
  const isGone = async (): Promise<boolean> => (await send('order', others, 2)) && rowFiles().length === 0;
  await eventually(isGone, { withinMs: 120_000 });
  await deploy('new', quick);
  const found = (await send('question', ['deleted', 'a'], 3)).filter((one) => one.startsWith('lookup'));
  assert.equal(found, ['lookup a {"minute":0}', 'lookup deleted null']);
});

t.run();
