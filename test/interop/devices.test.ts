// timeout: 900s
/** examples/devices under `threadkeeper start`, in a project of its own, with a real `mosquitto` and a real browser. */

import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Page } from 'playwright-core';
import { assertAccessible, lookAt } from '../page/browser.ts';
import { Looking } from '../page/looking.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { makeShop } from '../support/installed-shop.ts';
import { ADD_COMMANDS } from '../support/packages.ts';
import { commandFile, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { runThreadkeeper, startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('interop/devices', { timeoutMs: 400_000 });

const DEVICES = 10;
const main = commandFile(THIS_CHECKOUT);
const { project, run, remove } = makeShop('devices');

/** The example's local-broker.js. */
interface LocalBroker {
  readonly url: string;
  start(): Promise<void>;
  stop(): Promise<void>;
  publish(messages: readonly { topic: string; body: string }[]): Promise<void>;
}

let broker: LocalBroker;
let worker: ThreadkeeperProcess;
let looking: Looking;
let port: number;
let sent = 0;

t.before(async () => {
  await install();
  const example = await import(pathToFileURL(join(project, 'threadkeeper-plugin-mqtt/local-broker.js')).href);
  broker = new example.LocalBroker(join(project, 'own-broker'), await findFreePortRun(1));
  port = await findFreePortRun(1);
  looking = await Looking.begin();
});

// Not a kill, which would leave the demo's broker running.
t.after.each(async () => void (await worker?.signal('SIGTERM')));

t.after(async () => {
  await looking?.end();
  await broker?.stop();
  await remove();
});

/** Links the two large packages, which test/install installs. */
async function install(): Promise<void> {
  cpSync(join(THIS_CHECKOUT, 'examples/devices'), project, { recursive: true });
  await run('npm', 'pkg', 'delete', 'dependencies.threadkeeper', 'dependencies.rxjs');
  await run(...ADD_COMMANDS.npm, '--legacy-peer-deps');
  symlinkSync(THIS_CHECKOUT, join(project, 'node_modules/threadkeeper'));
  symlinkSync(join(THIS_CHECKOUT, 'node_modules/rxjs'), join(project, 'node_modules/rxjs'));
}

async function startWorker(env: Record<string, string> = { MQTT_URL: broker.url }): Promise<void> {
  worker = await startThreadkeeper([], {
    cwd: project,
    main,
    env: { ...env, PORT: String(port), THREADKEEPER_CLIENT_PORT: '0' },
  });
}

async function command(...words: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await runThreadkeeper(words, { cwd: project, main });
  assert.is(exitCode, 0, stderr);
  return stdout;
}

async function sendReadings(length: number): Promise<void> {
  const ids = Array.from({ length }, () => sent++);
  await broker.publish(
    ids.map((id) => ({ topic: `devices/d${id % DEVICES}/readings`, body: JSON.stringify({ id, celsius: 4 }) })),
  );
}

const setLimits = (limits: object) =>
  command(
    'cli',
    '-server',
    worker.connectString,
    '-waitforconnection',
    'set',
    '/devices/limits',
    JSON.stringify(limits),
  );
const openPage = () => looking.at(`http://127.0.0.1:${port}`);
const countOn = async (page: Page, id: string) => Number((await page.textContent(`#${id}`))?.replace(/\D/g, ''));
const untilShown = (page: Page, readings: number) =>
  eventually(async () => (await countOn(page, 'readings')) >= readings, { everyMs: 100 });

/** Readings flow from before the fault until it is over. */
async function underTraffic(page: Page, fault: () => Promise<void>): Promise<void> {
  let isOver = false;
  const faulting = untilShown(page, sent + 100)
    .then(fault)
    .finally(() => (isOver = true));
  const keepSending = async () => {
    while (!isOver) await sendReadings(50);
  };
  await Promise.all([faulting, keepSending()]);
}

t('its MQTT generator passes the checks of generators', async () => {
  assert.match(await run('npm', 'test', '--prefix', 'threadkeeper-plugin-mqtt'), /pass 9\n/);
});

t(
  'each reading counts once through kills, a reload and a restart of the broker, and an open page follows',
  async () => {
    await broker.start();
    await startWorker();
    await eventually(() => (worker.stdout + worker.stderr).includes('has begun a new session'));
    const page = await openPage();

    await underTraffic(page, () => worker.kill9());
    await page.getByText('Reconnecting').waitFor();
    await startWorker();

    const rcFile = join(project, 'threadkeeper.config.js');
    writeFileSync(rcFile, readFileSync(rcFile, 'utf8').replace('batchMax: 500', 'batchMax: 50'));
    await underTraffic(page, () => worker.reload());

    // The broker goes down with some readings unacknowledged, and others unsent.
    worker.freeze();
    await sendReadings(200);
    await broker.stop();
    process.kill(worker.pid, 'SIGCONT');
    await eventually(() => worker.stderr.includes('is failing'));
    await broker.start();
    await untilShown(page, sent);

    await underTraffic(page, () => worker.kill9());
    await startWorker();
    await sendReadings(DEVICES);
    await untilShown(page, sent);

    const tail = await command('events', 'tail', 'readings', '--from', 'start', '--json', '--pid', String(worker.pid));
    const lines = tail.trim().split('\n');
    const ids = lines.map((line): number => JSON.parse(line).event.data.id).sort((a, b) => a - b);
    assert.equal(ids, [...Array(sent).keys()]);
    assert.is(await countOn(page, 'readings'), sent);
    await page.close();
  },
);

t('the demo shows its simulated devices, and new limits in the znode raise alerts', async () => {
  await startWorker({ DEMO_MQTT_PORT: String(await findFreePortRun(1)) });
  const page = await openPage();
  const card = page.locator('#devices li', { hasText: 'dairy-1' });
  await card.waitFor();

  await setLimits({ offlineMs: 3_600_000, warmCelsius: -5 });
  await page.getByText('Too warm above -5 °C').waitFor();
  await eventually(async () => (await countOn(page, 'warm')) >= 8, { everyMs: 100 });
  await page.locator('#alerts').getByText('Too warm at').first().waitFor();
  await lookAt(page, 'devices');

  await setLimits({ offlineMs: 1, warmCelsius: -5 });
  await eventually(async () => (await countOn(page, 'warm')) < 4, { everyMs: 100 });
  assert.is(await worker.signal('SIGTERM'), 0, worker.stderr);
  await assertAccessible(page);
});

t.run();
