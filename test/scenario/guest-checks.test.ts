/** A guest refuses the ports, propagators and schemas that would fail its takeover, and accepts those that would not. */

import { once } from 'node:events';
import { renameSync } from 'node:fs';
import http from 'node:http';
import { join } from 'node:path';
import { firstValueFrom } from 'rxjs';
import { ConfigError, type Configuration, type Runtime, start } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import type { TopicMove } from '../../core/events/move/topic-moves.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { JOIN_FOLDER } from '../../runtime/app/data/directory/data-directories.ts';
import { lockDirectory } from '../../runtime/kit/files/directory-lock.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun, findFreePorts } from '../support/free-ports.ts';
import { type JoinedRuntime, joinRuntime } from '../support/join-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/guest-checks');
const directory = makeTemporaryDirectory('guest-checks');
const NEVER_MS = 3_600_000;
const VISITS = { name: 'visits', topic: 'visits', handler: () => {} };
const LARGE = { description: 'é'.repeat(70_000) };
let runs = 0;
let dataDir: string;
let endings: (() => unknown)[];

const log = (): void => {};
const roleOf = (runtime: JoinedRuntime) => firstValueFrom(runtime.role$);

function configOf(ports: object = {}, more: object = {}): Configuration {
  const ensemble = { clientPort: 0, replicas: 1, dataDir, ...ports };
  return { ensemble, propagator: 'log', pipelines: [VISITS], ...more } as Configuration;
}

function withSchema(schema: object, more: object = {}): Configuration {
  return configOf({}, { schemas: { visits: { schema: { type: 'object', ...schema }, ...more } } });
}

async function startHere(config = configOf()): Promise<Runtime> {
  const runtime = await start({ config, log });
  endings.unshift(() => runtime.stop());
  return runtime;
}

async function joinHere(config = configOf()): Promise<JoinedRuntime> {
  const runtime = await joinRuntime({ config, connectTimeoutMs: NEVER_MS, log });
  endings.unshift(() => runtime.stop());
  return runtime;
}

async function assertJoins(config: Configuration): Promise<void> {
  const guest = await joinHere(config);
  assert.is(await roleOf(guest), 'guest');
  await guest.stop();
}

async function refusalOf(opening: Promise<unknown>): Promise<string> {
  const failure = await opening.catch((error: unknown) => error);
  assert.ok(failure instanceof ConfigError, `expected a ConfigError, found ${failure}`);
  return String(failure);
}

/** Stops the owner. */
async function assertRefusedLikeStart(owner: Runtime, config: Configuration, message: string): Promise<void> {
  const refusal = await refusalOf(joinHere(config));
  assert.match(refusal, message);
  await owner.stop();
  assert.is(refusal, await refusalOf(startHere(config)));
}

async function serve(where: object, respond: http.RequestListener = () => {}) {
  const server = http.createServer(respond).listen(where);
  await once(server, 'listening');
  const close = (): void => server.close().closeAllConnections();
  endings.push(close);
  return { port: Number(propertiesOf(server.address()).port), close };
}

const takePort = (port = 0) => serve({ host: '127.0.0.1', port });

/** Starts an owner behind a proxy, which sees the path of each request and returns the path to forward. */
async function startBehindProxy(config: Configuration, pathFor: (path: string) => string): Promise<void> {
  await joinHere(config);
  const [path, socketPath] = [join(dataDir, JOIN_FOLDER, 'owner'), join(dataDir, JOIN_FOLDER, 'real')];
  renameSync(path, socketPath);
  await serve({ path }, (request, response) => {
    const { method, headers, url = '' } = request;
    const forwarded = http.request({ socketPath, method, headers, path: pathFor(url), agent: false }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode ?? 500)),
    );
    request.pipe(forwarded).on('error', () => response.destroy());
  });
}

t.before.each(() => {
  [dataDir, endings] = [join(directory.path, String(runs++)), []];
});

t.after.each(async () => {
  for (const end of endings) await end();
});

t.after(() => directory.remove());

t('a guest with a port that another server holds is refused, unless it may fall back or go without', async () => {
  const [owner, { port }] = [await startHere(), await takePort()];
  await assertJoins(configOf({ kafkaPort: port, kafkaPortFallback: true }));
  await assertJoins(configOf({ ui: { port } }));
  for (const key of ['adminPort', 'metricsPort', 'kafkaPort', 'registryPort'])
    assert.match(await refusalOf(joinHere(configOf({ [key]: port }))), `ensemble.${key}`);
  await assertRefusedLikeStart(owner, configOf({ clientPort: port }), `127.0.0.1:${port} in use`);
});

t("a guest may use the owner's ports for other purposes, also those of its page and its generators", async () => {
  const [first, second, third] = await findFreePorts(3);
  const pipelines = [{ ...VISITS, generator: { use: 'http', options: { port: third } } }];
  const owner = await startHere(configOf({ clientPort: first, ui: { port: second } }, { pipelines }));
  const guest = await joinHere(configOf({ kafkaPort: first, clientPort: second, metricsPort: third }));
  await owner.stop();
  await eventually(async () => (await roleOf(guest)) === 'owner');
});

t('a guest may name the ports that the system chose for the owner', async () => {
  const owner = await startHere(configOf({ adminPort: 0, metricsPort: 0, kafkaPort: 0, registryPort: 0 }));
  const [{ clientPort, adminPort, metricsPort, kafkaPort } = {}] = (await owner.status()).replicas;
  const registryPort = Number(new URL(owner.registryUrl ?? '').port);
  await assertJoins(configOf({ clientPort, adminPort, metricsPort, kafkaPort, registryPort }));
});

t('guests that join at once with the same new port all pass, also while the owner stops', async () => {
  const owner = await joinHere();
  const config = configOf({ kafkaPort: await findFreePortRun(1) });
  const first = await Promise.all([joinHere(config), joinHere(config)]);
  const [, ...later] = await Promise.all([owner.stop(), joinHere(config), joinHere(config)]);
  await eventually(async () => (await Promise.all([...first, ...later].map(roleOf))).includes('owner'));
});

t('a process that drops a pipeline, and starts while the owner stops, waits and takes over', async () => {
  let finish: (() => void) | undefined;
  const handle = () => new Promise<void>((resolve) => (finish = resolve));
  const use = defineHandler({ name: 'old', create: () => ({ handle }) });
  const handler = { use, threads: 0, timeoutMs: NEVER_MS, stopTimeoutMs: 120_000 };
  const owner = await joinHere(configOf({}, { pipelines: [VISITS, { name: 'old', topic: 'old', handler }] }));
  await owner.publish('old', { type: 'visit' });
  await eventually(() => finish !== undefined);
  const runtime = owner.owned;
  void owner.stop();
  await eventually(() => runtime?.refusesCalls === true);
  const joining = joinRuntime({ config: configOf(), log: (_, text) => text.endsWith('is stopping') && finish?.() });
  const next = await joining.finally(() => finish?.());
  endings.unshift(() => next.stop());
  assert.is(await roleOf(next), 'owner');
});

t('a guest does not try a new port while another guest does, and waits for none without a new port', async () => {
  let asked = 0;
  await startBehindProxy(configOf(), (path) => {
    if (path.endsWith('join.ports')) asked += 1;
    return path;
  });
  const turn = lockDirectory(join(dataDir, JOIN_FOLDER), { onLost: () => {}, now: Date.now });
  endings.unshift(turn.release);
  const probe = await takePort(await findFreePortRun(1));
  let hasEnded = false;
  const joining = assertJoins(configOf({ adminPort: probe.port })).finally(() => (hasEnded = true));
  joining.catch(() => {}); // awaited below
  await eventually(() => asked > 0 || hasEnded);
  await assertJoins(configOf());
  assert.is(hasEnded, false);
  probe.close();
  turn.release();
  await joining;
});

t('a guest with the new propagator is refused only while the last copy of a move has not finished', async () => {
  const owner = await startHere();
  const brokers = `127.0.0.1:${(await takePort()).port}`;
  const reach = (step: TopicMove['step']) => {
    const move = { to: 'kafka', step, address: `kafka://${brokers}`, name: 'visits' } as const;
    return owner.places.change(owner.pipelines, () => new Map([['visits', move]]));
  };
  const onKafka = configOf({}, { propagator: { use: 'kafka', options: { brokers } } });
  await reach('closed');
  await assertJoins(onKafka);
  await reach('closing');
  await assertJoins(configOf());
  await assertRefusedLikeStart(owner, onKafka, 'the last copy of topic visits has not finished');
});

t('a guest with an incompatible schema is refused when the registry has a schema over 64 KiB', async () => {
  const owner = await startHere(withSchema({ ...LARGE, required: ['page'] }));
  await assertJoins(withSchema(LARGE));
  await assertRefusedLikeStart(owner, withSchema({ required: ['page', 'user'] }), 'not compatible with version 1');
});

t('a guest is refused only for a schema that an external registry would refuse, and registers none', async () => {
  const registry = await startHere({ ensemble: { clientPort: 0, replicas: 1, inMemory: true, registryPort: 0 } });
  const from = registry.registryUrl;
  const requiring = (...required: string[]) => withSchema({ required }, { from });
  await (await startHere(requiring('page', 'user'))).stop();
  await startHere(requiring('page'));
  const refusal = await refusalOf(joinHere(requiring('page', 'time')));
  assert.match(refusal, /schemas\.visits\.schema.*a change that is backward compatible.*version 2.*time/s);
  await assertJoins(requiring());
  await assertJoins(withSchema({}, { from, subject: 'new' }));
  // A rollback: version 1 could not follow version 2, but it is registered already.
  await assertJoins(requiring('page', 'user'));
  assert.equal(await (await fetch(`${from}/subjects/visits-value/versions`)).json(), [1, 2]);
});

t('a guest passes if an external registry does not say whether its schema is compatible', async () => {
  let status = 0;
  const { port } = await serve({ host: '127.0.0.1', port: 0 }, ({ method, url }, response) => {
    if (method === 'GET') response.end('[1]');
    else if (url?.startsWith('/subjects/')) response.writeHead(404).end('{"error_code":40403}');
    else response.writeHead(status).end('{}');
  });
  await startHere();
  for (status of [200, 403, 404, 503]) await assertJoins(withSchema({}, { from: `http://127.0.0.1:${port}` }));
});

t.run();
