// timeout: 600s
/** The shop moves to Apache Kafka and back, by the commands and values of docs/apache-kafka.md. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type ApacheKafka, startApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { end, makeShop } from '../support/installed-shop.ts';
import { readPage } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('interop/events move: the shop', { timeoutMs: 400_000 });

const HOUR_MS = 3_600_000;
const shop = makeShop();
/** One for each start. */
const lives: Awaited<ReturnType<typeof shop.open>>[] = [];
let running: (typeof lives)[number];
let kafka: ApacheKafka;
let commands: readonly string[] = [];
let values: readonly string[] = [];

t.before(async () => {
  // Its own broker: other tests have a topic `orders` too.
  [kafka] = await Promise.all([startApacheKafka(), shop.install()]);
  const section = readPage('docs/apache-kafka.md', '## Several processes').text;
  // The shop stays one process, with its own ensemble and its partitions. growing.test.ts takes the other steps.
  const here = section.replaceAll('kafka-1:9092', kafka.address).replace(' --partitions 6', '');
  const blocks = (language: string) =>
    Array.from(here.matchAll(new RegExp(`^\`\`\`${language}\n([^\`]*)\n\`\`\`$`, 'gm')), ([, code = '']) => code);
  commands = blocks('sh')
    .flatMap((block) => block.split('\n'))
    .filter((line) => /^npm install| events move /.test(line) && !line.includes('--split'));
  values = blocks('json').map((block) => JSON.stringify(JSON.parse(block).propagator));
});
t.after(async () => {
  await shop.remove();
  await kafka?.stop();
});

const port = (): string => running.flags.split(':').at(-1) ?? '';

/** The shop has a free port, which the environment names. */
const type = (line = ''): Promise<string> => shop.run('env', `THREADKEEPER_CLIENT_PORT=${port()}`, 'sh', '-c', line);

async function events(...words: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await typeCommand(['events', ...words, '--client-port', port()]);
  assert.is(exitCode, 0, stderr);
  return stdout;
}

async function restart(unpaidMs: number, propagator?: string): Promise<void> {
  if (lives.length > 0) assert.is(await end(running.child, 'SIGTERM'), 0, running.output());
  const file = join(shop.project, 'config.ts');
  const text = readFileSync(file, 'utf8');
  assert.is(text.match(/propagator:/g)?.length, 1);
  if (propagator !== undefined) writeFileSync(file, text.replace(/propagator: .*,$/m, `propagator: ${propagator},`));
  running = await shop.open(unpaidMs);
  lives.push(running);
}

async function order(name: string): Promise<void> {
  assert.equal(await running.receipt(`ada/orders/${name}?cents=100`), { order: name, status: 'open', cents: 100 });
}

async function pay(name: string): Promise<void> {
  assert.equal(await running.receipt(`ada/orders/${name}/payment`), { order: name, status: 'paid', cents: 100 });
}

/** The data of the dead letters. */
async function deadLetters(): Promise<readonly unknown[]> {
  const listed = await events('dlq', 'show', 'customers');
  return [...new Set(listed.match(/nonsense-\d/g))].sort();
}

async function addDeadLetter(name: string): Promise<void> {
  await events('produce', 'orders', '--key', 'bob', JSON.stringify(name));
  await eventually(async () => (await deadLetters()).includes(name), { everyMs: 200 });
}

const timers = () => events('timers', 'customers', '--json');
const mails = (name: string): number =>
  lives.flatMap(({ output }) => output().match(new RegExp(`Order ${name} was not paid`, 'g')) ?? []).length;

t('with its state, timers and dead letters, by one command and one changed value each way', async () => {
  const [install = '', there, abort, back, ...others] = commands;
  assert.equal([others, values.length], [[], 2]);
  await shop.add(install.replace(/^npm install /, ''));

  await restart(HOUR_MS);
  for (const name of ['tea', 'cups', 'pot']) await order(name);
  await pay('tea');
  await addDeadLetter('nonsense-1');
  await type(there);
  assert.is((await running.post('ada/orders/refused?cents=1')).status, 503);
  await type(abort);
  await order('milk');
  const pending = await timers();
  assert.match(pending, /cups[\s\S]*pot[\s\S]*milk/);

  assert.match(await type(there), /^last step: in the configuration, set "propagator" to \{"use":"kafka"/m);
  await restart(3000, values[0]);
  await eventually(async () => (await timers()) === pending, { everyMs: 200 });
  assert.equal(await deadLetters(), ['nonsense-1']);
  await pay('cups');
  await addDeadLetter('nonsense-2');
  // Its timer fires before, during or after the move: once in any case.
  await order('sugar');

  assert.match(await type(back), /set "propagator" to "log", and restart/);
  await restart(HOUR_MS, values[1]);
  await eventually(() => mails('sugar') > 0);
  assert.equal(await deadLetters(), ['nonsense-1', 'nonsense-2']);
  await pay('pot');
  assert.equal([...new Set((await timers()).match(/tea|cups|pot|milk|sugar/g))], ['milk']);
  assert.match(
    await events('state', 'customers', '--key', 'ada'),
    /"open":\[\{"order":"milk","cents":100\}\],"paidCents":300/,
  );
  await events('drain', 'mail');
  assert.is(mails('sugar'), 1);
});

t.run();
