// timeout: 1500s
/**
 * examples/deploy/pm2 under real pm2 in cluster mode, with HTTP load on counters. pm2 is installed on first use, runs with its own
 * home, and contacts nobody. Run the file itself to see the waits: `LONG_RUN=1 node dist/test/interop/pm2.test.js`.
 */

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { refuseIfInUse } from '../../runtime/kit/files/directory-lock.ts';
import { DirectoryInUseError } from '../../runtime/kit/files/storage-errors.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { IS_LONG_RUN } from '../support/long-run.ts';
import { makeOnce } from '../support/made-once.ts';
import { ADD_COMMANDS, PM2 } from '../support/packages.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('interop/pm2', { timeoutMs: 900_000 });
const run = promisify(execFile);
const ROOT = resolve(import.meta.dirname, '../../..');
const INSTALLED = join(ROOT, 'node_modules/.cache', PM2);
const ROUNDS = IS_LONG_RUN ? 10 : 1;
const CALLERS = 4;
const place = makeTemporaryDirectory('pm2');
const project = join(place.path, 'shop');
let port: number;

interface Instance {
  readonly pid: number;
  readonly port: number;
}

function pm2(...args: readonly string[]): Promise<unknown> {
  const env = {
    PATH: process.env.PATH,
    HOME: place.path,
    TMPDIR: process.env.TMPDIR,
    PORT: String(port),
    PM2_HOME: join(place.path, 'home'),
    // No check for updates, at first use or later, and no monitoring agent.
    PM2_DISCRETE_MODE: 'true',
    PM2_DISABLE_VERSION_CHECK: 'true',
    PM2_NO_INTERACTION: 'true',
  };
  return run(process.execPath, [join(INSTALLED, 'node_modules/pm2/bin/pm2'), ...args], { cwd: project, env });
}

function isAlive({ pid }: Instance): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

function ownerPid(): number | undefined {
  try {
    refuseIfInUse(join(project, 'data'), Date.now());
    return undefined;
  } catch (error) {
    if (error instanceof DirectoryInUseError) return error.pid;
    throw error;
  }
}

/** Waits until there are two instances, one in each role. */
async function instances(): Promise<Readonly<Record<'owner' | 'guest', Instance>>> {
  const find = () => {
    const files = readdirSync(project).filter((name) => name.endsWith('.instance'));
    const all = files.map((name): Instance => JSON.parse(readFileSync(join(project, name), 'utf8'))).filter(isAlive);
    const pid = ownerPid();
    const [owner, guest] = [all.find((one) => one.pid === pid), all.find((one) => one.pid !== pid)];
    assert.ok(all.length === 2 && owner !== undefined && guest !== undefined, JSON.stringify(all));
    return { owner, guest } as Record<'owner' | 'guest', Instance>;
  };
  return await eventually(find, { everyMs: 50 });
}

async function visit(to: number, key: string): Promise<string> {
  const sent = request({ host: '127.0.0.1', port: to, path: `/visits/${key}`, method: 'POST', agent: false });
  const [response] = await once(sent.end(), 'response');
  return `${response.statusCode} ${await text(response)}`;
}

/** Each caller has its own counter, and must read 1, 2, 3 and so on. */
async function underLoad(to: number, name: string, disturb: () => Promise<unknown>): Promise<void> {
  const failures: string[] = [];
  let [answered, longestMs, isOver] = [0, 0, false];
  const call = async (key: string): Promise<void> => {
    for (let count = 1; !isOver && failures.length === 0; count += 1, answered += 1) {
      const sentMs = performance.now();
      const answer = await visit(to, key).catch(String);
      longestMs = Math.max(longestMs, performance.now() - sentMs);
      if (answer !== `200 ${count}`) failures.push(`${key}: expected ${count}, found ${answer}`);
    }
  };
  const untilMore = (before = answered) => eventually(() => answered > before + 50 || failures.length > 0);
  const callers = Array.from({ length: CALLERS }, (_, index) => call(`${name}_${index}`));
  try {
    await untilMore();
    longestMs = 0;
    await disturb();
    await untilMore();
  } finally {
    isOver = true;
    await Promise.all(callers);
  }
  console.log(`${name}: ${answered} requests, ${failures.length} failed, longest wait ${longestMs.toFixed(0)} ms`);
  assert.equal(failures, []);
}

t.before(async () => {
  mkdirSync(INSTALLED, { recursive: true });
  const done = join(INSTALLED, 'done');
  const install = async (): Promise<void> => {
    const [npm, ...adding] = ADD_COMMANDS.npm;
    await run(npm, [...adding, '--prefix', INSTALLED, '--ignore-scripts', PM2]);
    writeFileSync(done, '');
  };
  await makeOnce(done, () => existsSync(done), install);
  port = await findFreePortRun(1);
  cpSync(join(ROOT, 'examples/deploy/pm2'), project, { recursive: true });
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(ROOT, join(project, 'node_modules/threadkeeper'));
  const instance = new URL('../kills/pm2-instance.js', import.meta.url).href;
  writeFileSync(join(project, 'instance.mjs'), `import ${JSON.stringify(instance)};`);
  const ecosystem = join(project, 'ecosystem.config.cjs');
  writeFileSync(ecosystem, readFileSync(ecosystem, 'utf8').replace('server.mjs', 'instance.mjs'));
  await pm2('start', ecosystem);
});

t.after(async () => {
  await pm2('kill');
  place.remove();
});

t('pm2 reload fails no request, and counts each once', async () => {
  for (let round = 1; round <= ROUNDS; round += 1) {
    const before = await instances();
    await underLoad(port, `reload${round}`, () => pm2('reload', 'shop'));
    await eventually(() => !Object.values(before).some(isAlive));
  }
});

t('kill -9 of the owner fails no request to the other instance, and counts each once', async () => {
  for (let round = 1; round <= ROUNDS; round += 1) {
    const { owner, guest } = await instances();
    await underLoad(guest.port, `kill${round}`, async () => {
      process.kill(owner.pid, 'SIGKILL');
      await eventually(async () => (await instances()).owner.pid !== owner.pid);
    });
  }
});

t.run();
