/** The globals and built-in modules of a simulated thread. Whatever could reach the real machine is simulated, or refuses. */

import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import * as crypto from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createRequire, isBuiltin } from 'node:module';
import * as os from 'node:os';
import { posix } from 'node:path';
import { Writable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { format } from 'node:util';
import * as v8 from 'node:v8';
import type { WorldThread } from './computer.ts';
import { APP_MODULE } from './contracts.ts';
import { systemError } from './disk.ts';
import { filesOf, USER_ID, WORKING_DIRECTORY } from './files.ts';
import type { Surroundings } from './modules.ts';
import { piscinaOf } from './pool.ts';
import { Port } from './ports.ts';
import { storeEngineOf } from './store-engine.ts';
import { clocksOf, timersOf } from './timers.ts';

const GIB = 2 ** 30;
const IMPORT_MS_MAX = 30;
const MANIFEST = fileURLToPath(new URL('../../../../package.json', import.meta.url));
const MANIFEST_TEXT = readFileSync(MANIFEST, 'utf8');
const REFUSED = ['child_process', 'dgram', 'dns', 'dns/promises', 'https', 'tls'];
/** See runtime/kit/test-checks.ts. */
const VIOLATIONS = { variable: 'TK_TEST_VIOLATIONS_FILE', file: '/world/violations' };

export function surroundingsOf(thread: WorldThread): Surroundings {
  const { clock, network } = thread.computer.parts;
  const { timers, promises } = timersOf(thread, thread.handles);
  const { hrtime, ...clocks } = clocksOf(thread, clock);
  const process = Object.assign(processOf(thread), { hrtime });
  const print = (...args: unknown[]): void => thread.process.print(`${format(...args)}\n`);
  const console = { log: print, info: print, warn: print, error: print };
  const random = randomOf(thread);
  const refusing = { fetch: refusal('fetch'), Atomics: atomicsOf(thread) };
  const own = { ...timers, ...clocks, ...refusing, process, console, crypto: random };
  const modules: Surroundings['replaced'] = {
    ...Object.fromEntries(REFUSED.map((name) => [`node:${name}`, () => refusingModule(name)])),
    'node:async_hooks': () => ({ AsyncLocalStorage, AsyncResource }),
    'node:crypto': () => ({ ...crypto, ...random, default: undefined }),
    'node:fs': () => fsOf(thread),
    'node:fs/promises': () => thread.load<{ promises: object }>('node:fs').promises,
    'node:http': () => network.httpOf(thread),
    'node:module': () => ({ isBuiltin, createRequire: (url: string) => requireOf(thread, url) }),
    'node:net': () => network.netOf(thread),
    'node:os': () => osOf(thread),
    'node:path': () => ({ ...posix, resolve: (...paths: string[]) => posix.resolve(WORKING_DIRECTORY, ...paths) }),
    'node:perf_hooks': () => ({ performance: clocks.performance, monitorEventLoopDelay: () => NO_DELAYS }),
    'node:process': () => process,
    'node:timers': () => timers,
    'node:timers/promises': () => promises,
    'node:v8': () => ({ ...v8, getHeapStatistics: () => HEAP, getHeapSpaceStatistics: () => [], default: undefined }),
    'node:worker_threads': () => workerThreadsOf(thread),
    'runtime/events/store/sqlite-engine.js': () => storeEngineOf(thread),
    [`file://${APP_MODULE}`]: () => thread.process.appModuleOn?.(thread),
  };
  const scope = Object.setPrototypeOf({ ...own }, globalThis);
  return {
    globals: { ...own, globalThis: scope, $random: () => thread.chance.unit() },
    replaced: modules,
    loading: () => thread.sleep(thread.chance.skewed(0, IMPORT_MS_MAX)),
  };
}

/** All simulated threads share one real thread, so none may block. It fails the seed even if the product catches the error. */
function atomicsOf({ computer }: WorldThread): object {
  const wait = (): never => {
    const error = new Error('the simulated world has no Atomics.wait');
    computer.parts.fail('uncaught error', error);
    throw error;
  };
  return Object.setPrototypeOf({ wait }, Atomics);
}

function requireOf(thread: WorldThread, url: string): unknown {
  const real = createRequire(url);
  return Object.assign((name: string) => (name === 'piscina' ? piscinaOf(thread) : real(name)), real);
}

const NO_DELAYS = { enable() {}, disable() {}, reset() {}, percentile: () => 0 };
const HEAP = { heap_size_limit: 4 * GIB, used_heap_size: 0, total_heap_size: 0, external_memory: 0 };

function refusal(name: string): () => never {
  return () => {
    throw new Error(`the simulated world has no ${name}`);
  };
}

function refusingModule(name: string): object {
  return new Proxy({}, { get: (_, key) => (key === 'then' || key === 'default' ? undefined : refusal(name)) });
}

function processOf(thread: WorldThread): object {
  const { pid, env, print } = thread.process;
  const output = (): Writable =>
    new Writable({
      write(chunk, _encoding, done) {
        print(String(chunk));
        done();
      },
    });
  const { version, versions, arch, features, execPath, nextTick } = process;
  return Object.assign(thread.events, {
    ...{ pid, version, versions, arch, features, execPath, nextTick },
    env: { ...env, [VIOLATIONS.variable]: VIOLATIONS.file },
    platform: 'linux',
    argv: ['node', 'app.js'],
    execArgv: [],
    stdin: { isTTY: false },
    stdout: output(),
    stderr: output(),
    cwd: () => WORKING_DIRECTORY,
    getuid: () => USER_ID,
    constrainedMemory: () => 0,
    cpuUsage: () => ({ user: 0, system: 0 }),
    memoryUsage: Object.assign(() => ({ rss: 0, heapUsed: 0 }), { rss: () => 0 }),
    emitWarning: (warning: unknown) => print(`${warning}\n`),
    exit(code = 0): void {
      thread.exitCode = code;
      thread.kill();
    },
    kill(other: number): boolean {
      if (!thread.computer.processes.has(other)) throw systemError('ESRCH', 'kill');
      return true;
    },
  });
}

function randomOf({ chance }: WorldThread): object {
  const randomBytes = (count: number): Buffer => Buffer.from(Array.from({ length: count }, () => chance.below(256)));
  const hex = (): string => randomBytes(15).toString('hex');
  return { randomBytes, randomUUID: () => hex().replace(/(.{8})(.{4})(.{3})(.{3})/, '$1-$2-4$3-8$4-') };
}

function fsOf(thread: WorldThread): object {
  const { computer } = thread;
  const special = (path: string) => (path === MANIFEST ? MANIFEST_TEXT : computer.procFile(path));
  const files = filesOf({ ...computer.parts, thread, disk: computer.disk, special });
  const append = Reflect.get(files, 'appendFileSync');
  const appendFileSync = (path: string, text: string): void => {
    if (path !== VIOLATIONS.file) append(path, text);
    else if (thread.isAlive) computer.parts.fail('invariant', JSON.parse(text));
  };
  return { ...files, appendFileSync };
}

function osOf({ computer }: WorldThread): object {
  const cpu = { times: { idle: 0 } };
  return {
    constants: os.constants,
    arch: os.arch,
    type: () => 'Linux',
    release: () => '6',
    hostname: () => computer.name,
    homedir: () => '/world',
    tmpdir: () => '/world/tmp',
    userInfo: () => ({ username: 'app' }),
    totalmem: () => 16 * GIB,
    freemem: () => 8 * GIB,
    availableParallelism: () => 2,
    cpus: () => [cpu, cpu],
    loadavg: () => [0, 0, 0],
    networkInterfaces: () => ({}),
  };
}

function workerThreadsOf(thread: WorldThread): object {
  const environment = new Map<unknown, unknown>();
  return {
    isMainThread: thread.asWorker === null,
    threadId: thread.asWorker?.id ?? 0,
    workerData: thread.asWorker?.data,
    parentPort: thread.parentPort,
    resourceLimits: {},
    getEnvironmentData: (key: unknown) => environment.get(key),
    setEnvironmentData: (key: unknown, value: unknown) => environment.set(key, value),
    // A simulated thread's last messages arrive before its end does.
    receiveMessageOnPort: () => undefined,
    MessageChannel: constructorOf(() => Port.pair(thread.computer.parts.clock, thread)),
    Worker: constructorOf((url: URL, { workerData }: { readonly workerData?: unknown }) =>
      thread.startWorker((worker) => beginWorker(worker, url.href), workerData),
    ),
  };
}

function constructorOf(make: (...args: never[]) => object): unknown {
  return new Proxy(class {}, { construct: (_, args) => Reflect.apply(make, null, args) });
}

function beginWorker(thread: WorldThread, url: string): void {
  if (!url.endsWith('/replica-thread.js')) return void thread.load(url);
  // That file awaits at its top level, which a function cannot.
  type Life = typeof import('../../../runtime/ensemble/replica/replica-life.ts');
  thread.load<Life>('runtime/ensemble/replica/replica-life.js').awaitBegin();
}
