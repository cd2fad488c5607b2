// timeout: 900s
/**
 * The manual's steps for growing, block by block, with examples/agent on Apache Kafka and ZooKeeper. Addresses and paths are replaced, and so are the
 * names of the README's program, which growing-readme.test.ts takes. A machine is a folder with its own sockets. Each step leaves runs
 * waiting for an approval, which a later step gives.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type ApacheKafka, startApacheKafka } from '../support/apache-kafka.ts';
import { type ApacheEnsemble, startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { range } from '../support/handler-rig.ts';
import { makeShop } from '../support/installed-shop.ts';
import { blocksUnder } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('interop/growing', { timeoutMs: 600_000 });

const PATIENCE = { withinMs: 180_000, everyMs: 300 };
const ADMIN = { authorization: `Basic ${btoa('admin:test')}` };
const agent = makeShop('agent');
const machines = makeTemporaryDirectory('grow');
const blocks = [
  'npm start\n',
  ...blocksUnder('docs/deploying.md', 'Web containers and one worker'),
  ...blocksUnder('docs/apache-kafka.md', 'Move to Kafka'),
];
const replaced = new Map([
  ['0.0.0.0', '127.0.0.1'],
  ['node main.mjs', 'npm start'],
  ['grow sales', 'grow questions'],
]);
const children = new Set<ChildProcess>();
const asked: string[] = [];
let output = '';
let modelUrl = '';
let kafka: ApacheKafka;
let zookeeper: ApacheEnsemble;
let worker: Server;
let web: Server;
let fleet: readonly [Server, Server, Server];

type Server = Awaited<ReturnType<typeof serve>>;

const nextBlock = (): string =>
  [...replaced].reduce((code, [from, to]) => code.replaceAll(from, to), blocks.shift() ?? '');

function configure(block: string): void {
  const file = join(agent.project, '.threadkeeperrc.json');
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), ...JSON.parse(block) }));
}

/** The first machine has the project, and the others a copy without its data. */
function type(machine: string, lines: string) {
  const home = join(machines.path, machine);
  if (mkdirSync(home, { recursive: true }) !== undefined && machine !== 'first') {
    for (const name of readdirSync(agent.project).filter((one) => /\.(ts|json)$|^public$/.test(one)))
      cpSync(join(agent.project, name), join(home, name), { recursive: true });
    symlinkSync(join(agent.project, 'node_modules'), join(home, 'node_modules'));
  }
  const env = {
    ...agent.env,
    TMPDIR: home,
    PORT: '0',
    MODEL_URL: modelUrl,
    ADMIN_TOKEN: 'test',
    WORKER_PASSWORD: 'a secret',
  };
  const child = spawn('sh', ['-ec', lines], { cwd: machine === 'first' ? agent.project : home, env, detached: true });
  const typed = { child, text: '', closed: once(child, 'close').finally(() => children.delete(child)) };
  children.add(child);
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (text) => {
      typed.text += text;
      output += text;
      if (process.env.VERBOSE) process.stderr.write(`${machine}: ${text}`);
    });
  return typed;
}

async function run(machine: string, lines: string): Promise<string> {
  const typed = type(machine, lines);
  assert.is((await typed.closed)[0], 0, typed.text);
  return typed.text;
}

async function serve(machine: string, line: string) {
  const typed = type(machine, line);
  const urlOf = () => /(?:chat|model) is at (\S+)\s/.exec(typed.text)?.[1] ?? '';
  await eventually(() => urlOf() !== '' || !children.has(typed.child), PATIENCE);
  assert.ok(urlOf(), typed.text);
  return { url: urlOf(), stop: () => end(typed.child, 'SIGTERM') };
}

/** With the shell and npm above it. */
async function end(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  process.kill(-Number(child.pid), signal);
  await once(child, 'close');
}

async function send({ url }: Server, method: string, path: string, body?: unknown) {
  const response = await fetch(url + path, { method, headers: ADMIN, body: JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, `${text}\n${output}`);
  return JSON.parse(text || 'null');
}

const chatsOf = (group: string) => range(4, (n) => `${group}-${n}`);
const fieldOf = (server: Server, chat: string, field: string) =>
  eventually(async () => (await send(server, 'GET', `/chats/${chat}`))[0]?.[field], PATIENCE);

async function openRuns(server: Server, ...groups: string[]): Promise<void> {
  const chats = groups.flatMap(chatsOf);
  asked.push(...chats);
  await Promise.all(
    chats.map((chat) => send(server, 'PUT', `/chats/${chat}`, { id: '1', question: `refund ${chat}` })),
  );
  for (const chat of chats) await fieldOf(server, chat, 'approval');
}

async function approve(server: Server, ...groups: string[]): Promise<void> {
  const chats = groups.flatMap(chatsOf);
  for (const chat of chats) {
    const { toolCallId } = await fieldOf(server, chat, 'approval');
    await send(server, 'PUT', `/chats/${chat}/1/decision`, { toolCallId, isApproved: true });
  }
  for (const chat of chats) assert.match(await fieldOf(server, chat, 'answer'), /Refunded/);
}

t.before(async () => {
  await agent.install();
  const model =
    "const model = new (await import('./mock-model.ts')).MockModel(); model.pace = () => {}; console.log('the model is at', await model.listen())";
  modelUrl = (await serve('first', `node --input-type=module -e "${model}"`)).url;
});

t.after(async () => {
  await Promise.all([...children].map((child) => end(child, 'SIGKILL')));
  await Promise.all([kafka?.stop(), zookeeper?.stop(), agent.remove()]);
  machines.remove();
});

t('one process opens runs', async () => {
  worker = await serve('first', nextBlock());
  await openRuns(worker, 'one', 'oldest');
});

t('a web container without data continues them, and has the page behind its login', async () => {
  const [port] = await findFreePorts(1);
  assert.ok(readFileSync(join(agent.project, 'server.ts'), 'utf8').includes(nextBlock()));
  configure(nextBlock().replace('8088', `${port}`));
  await worker.stop();
  replaced.set('worker:8088', `127.0.0.1:${port}`);
  [worker, web] = await Promise.all([serve('first', 'npm start'), serve('web', nextBlock())]);
  await approve(web, 'one');
  await openRuns(web, 'web');
  assert.is((await send(web, 'GET', '/admin/api/dashboard')).pipelines.length, 5);
  assert.is((await fetch(`${web.url}/admin/api/dashboard`)).status, 401);
  assert.not.ok(existsSync(join(machines.path, 'web', 'data')));
});

t('three processes on Apache Kafka and ZooKeeper continue them', async () => {
  kafka = await startApacheKafka();
  replaced.set('kafka-1:9092', kafka.address);
  await run('first', nextBlock());
  await Promise.all([worker.stop(), web.stop()]);
  const [copy, dataDirs] = [nextBlock(), range(3, (n) => join(machines.path, `zk${n}`))];
  for (const dataDir of dataDirs) {
    mkdirSync(dataDir);
    await run('first', copy.replace('/var/lib/zookeeper', dataDir));
  }
  zookeeper = await startApacheZooKeeper({ serverCount: 3, dataDirs });
  replaced.set('zk1:2181,zk2:2181,zk3:2181', zookeeper.connectString);
  configure(nextBlock());
  const start = nextBlock();
  fleet = await Promise.all([serve('first', start), serve('b', start), serve('c', start)]);
  await approve(fleet[1], 'web');
  await openRuns(fleet[2], 'three');
});

t('after more partitions, the runs of every step have refunded once', async () => {
  await run('b', nextBlock());
  await approve(fleet[0], 'oldest', 'three');
  const refunds = new Set(output.match(/^refunded .*/gm));
  assert.equal(Array.from(refunds, (line) => /"order":"(.*?)"/.exec(line)?.[1]).sort(), asked.toSorted());
  assert.equal(blocks, []);
});

t('any process shows all three and an event on Kafka, and erases the account in all', async () => {
  const api = (name: string, params = {}) =>
    send(fleet[1], 'GET', `/admin/api/${name}?params=${encodeURIComponent(JSON.stringify(params))}`);
  assert.is((await api('dashboard')).processes, 3);
  for (const key of ['acme/oldest-0', 'acme/three-0']) {
    const { topic, id, partition, offset } = (await api('runtime.timeline', { key })).value[0].event;
    assert.is((await api('events.find', { topic, id, partition, offset })).key, key);
  }
  await send(fleet[2], 'DELETE', '/account');
  for (const server of fleet) for (const chat of asked) assert.equal(await send(server, 'GET', `/chats/${chat}`), []);
});

t.run();
