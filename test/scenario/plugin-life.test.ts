/** Each kind of plugin through each event of its life. A new kind breaks the build until each event has a cell for it. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type CloudEvent, UnavailableError } from 'threadkeeper/plugin';
import { VirtualClock } from 'threadkeeper/testing';
import { loadConfig } from '../../runtime/app/config/load.ts';
import { moduleUrl } from '../../runtime/kit/own-files.ts';
import { type Pipelines, startPipelines } from '../../runtime/pipelines/pipelines.ts';
import { testPlugin } from '../support/pipelines.ts';
import { newWorld } from '../support/plugins/model-propagator.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { typeCommand } from '../support/typed-commands.ts';
import * as everyKind from './plugin-life-kinds.ts';
import { bench, resetBench } from './plugin-life-kinds.ts';

const t = suite('scenario/plugin life');

const plugins = { ...everyKind };
const KINDS = ['polling', 'acknowledging', 'observable', 'propagator', 'operator', 'handler', 'hooks'] as const;
type Kind = (typeof KINDS)[number];
type Cells = Record<Kind, string | { readonly emptyBecause: string }>;

const generators = (cell: string) => ({ polling: cell, acknowledging: cell, observable: cell });
const others = (cell: string) => ({ propagator: cell, operator: cell, handler: cell, hooks: cell });
const all = (cell: string): Cells => ({ ...generators(cell), ...others(cell) });

const LIFE: readonly (readonly [event: string, play: (kind: Kind) => Promise<string>, cells: Cells])[] = [
  [
    'unavailable at the start',
    unavailableAtStart,
    { ...generators('handled 1, logged'), ...others('the start fails') },
  ],
  [
    'unavailable later',
    unavailableLater,
    {
      ...all('handled 1 2 3, logged'),
      // Its source sends nothing again.
      observable: 'handled 1 3, logged',
      // It is synchronous, and so calls no service: this is an error like any other.
      operator: 'handled 1 3, a dead letter, logged',
    },
  ],
  [
    'a throw',
    throwing,
    {
      polling: 'handled 1, generator failed, logged',
      acknowledging: 'handled 1, generator failed, logged',
      observable: 'handled 1 3, logged',
      propagator: 'handled 1, generator failed, logged',
      operator: 'handled 1 3, a dead letter, logged',
      handler: 'handled 1 3, a dead letter, logged',
      hooks: 'handled 1 2 3, logged',
    },
  ],
  [
    'a hang',
    hanging,
    {
      // A generator that hangs looks like a quiet source, until a stop.
      polling: 'handled 1, logged, the stop gives up',
      acknowledging: 'handled 1, logged, the stop gives up',
      observable: 'handled 1, stopped',
      propagator: 'handled 1, logged, the stop gives up',
      operator: { emptyBecause: 'apply is synchronous, so it could only block this thread' },
      handler: 'handled 1 3, a dead letter, logged, stopped',
      hooks: 'handled 1 2 3, stopped',
    },
  ],
  ['a pause', pausing, all('handled 1, then handled 1 2 3')],
  ['a reload', reloading, { ...all('release 2, handled 1 2'), hooks: 'needs a restart, handled 1 2' }],
  [
    'a stop',
    stopping,
    // The checkpoint brings the second event again. The observable has not emitted it yet.
    { ...all('stopped, 2 stored'), polling: 'stopped, 1 stored', observable: 'stopped, 1 stored' },
  ],
  ['a secret option', printing, all('hidden')],
];

const DOWN = new UnavailableError('the service is down');
/** Longer than all retries of an event. */
const SETTLE_MS = 900_000;

const directory = makeTemporaryDirectory('plugin-life');
let running: Pipelines | undefined;
t.before.each(resetBench);
t.after.each(() => running?.close());
t.after(() => directory.remove());

function placed(kind: Kind, step: { readonly use: unknown; readonly options: object }, rest: object) {
  const generator = { generator: step };
  const part = {
    polling: generator,
    acknowledging: generator,
    observable: generator,
    propagator: { propagator: step },
    operator: { operators: [step] },
    handler: { handler: step },
    hooks: {},
  }[kind];
  const pipelines = [{ name: 'p', topic: 't', ...rest, ...part }];
  return { plugins: kind === 'hooks' ? [[step.use, step.options]] : [], pipelines };
}

const record = ({ id }: CloudEvent): undefined => void bench.handled.push(id);

function configOf(kind: Kind, release: number) {
  const rest = { generator: { use: plugins.feeder }, propagator: testPlugin('model-propagator'), handler: record };
  const inline = placed(kind, { use: plugins[kind], options: { release } }, rest);
  return loadConfig({ inline, env: {}, cwd: directory.path });
}

async function begin(kind: Kind) {
  const clock = new VirtualClock();
  const warnings: string[] = [];
  const log = { info() {}, warn: (text: string) => void warnings.push(text) };
  const seams = { clock, log, random: () => 0.5, startTimer: clock.startTimer.bind(clock) };
  const { config } = await configOf(kind, 1);
  const pipelines = await startPipelines({ config, directory: directory.path, znodes: newWorld(), seams });
  running = pipelines;
  await clock.advance(0);
  const status = () => pipelines.status().pipelines[0];
  const send = async (waitMs = 0): Promise<void> => {
    bench.emit('message', ++bench.sent);
    await clock.advance(waitMs);
  };
  const outcome = (): string => {
    const facts = [
      `handled ${bench.handled.join(' ')}`,
      status()?.generator.startsWith('fail') && `generator ${status()?.generator}`,
      status()?.deadLetters && 'a dead letter',
      warnings.length > 0 && 'logged',
    ];
    return facts.filter(Boolean).join(', ');
  };
  return { pipelines, clock, status, send, outcome };
}

function raise(error: Error): never {
  throw error;
}

async function unavailableAtStart(kind: Kind): Promise<string> {
  bench.start = () => raise(DOWN);
  const app = await begin(kind).catch((error: unknown) => assert.match(String(error), DOWN.message));
  if (!app) return 'the start fails';
  bench.start = () => {};
  await app.clock.advance(1000);
  await app.send();
  return app.outcome();
}

/** Sends three events, of which the second meets the fault. */
async function withFault(kind: Kind, fault: (elapsedMs: number) => Promise<void> | void) {
  const app = await begin(kind);
  bench.work = (id) => (id === '2' ? fault(app.clock.elapsedMs()) : undefined);
  for (const waitMs of [0, SETTLE_MS, 1000]) await app.send(waitMs);
  return app;
}

async function unavailableLater(kind: Kind): Promise<string> {
  return (await withFault(kind, (elapsedMs) => (elapsedMs < 120_000 ? raise(DOWN) : undefined))).outcome();
}

async function throwing(kind: Kind): Promise<string> {
  return (await withFault(kind, () => raise(new Error('a bug')))).outcome();
}

async function hanging(kind: Kind): Promise<string> {
  const { pipelines, outcome } = await withFault(kind, () => new Promise(() => {}));
  // Only where the stop can never finish may it be short.
  const isStuck = kind === 'polling' || kind === 'acknowledging' || kind === 'propagator';
  const isClean = await pipelines.drain(undefined, isStuck ? { withinMs: 20 } : {});
  return `${outcome()}, ${isClean ? 'stopped' : 'the stop gives up'}`;
}

async function pausing(kind: Kind): Promise<string> {
  const { pipelines, send, outcome } = await begin(kind);
  await send();
  await pipelines.pause('p');
  await send(60_000);
  const inPause = outcome();
  await pipelines.resume('p');
  await send();
  return `${inPause}, then ${outcome()}`;
}

async function reloading(kind: Kind): Promise<string> {
  const { pipelines, clock, send, outcome } = await begin(kind);
  await send();
  let release = 1;
  bench.start = (started) => {
    release = started;
  };
  const { plan } = await pipelines.reload({ wanted: (await configOf(kind, 2)).config });
  await clock.advance(0);
  await send();
  return `${plan.restart.length > 0 ? 'needs a restart' : `release ${release}`}, ${outcome()}`;
}

/** The stop comes while the plugin works on the second event. */
async function stopping(kind: Kind): Promise<string> {
  const { pipelines, send, status } = await begin(kind);
  await send();
  let stopped: Promise<boolean> | undefined;
  bench.work = () => {
    stopped ??= pipelines.stop();
  };
  await send();
  return `${(await stopped) ? 'stopped' : 'the stop gives up'}, ${status()?.generated} stored`;
}

async function printing(kind: Kind): Promise<string> {
  const cwd = directory.path;
  writeFileSync(
    join(cwd, `${kind}.mjs`),
    `export { ${kind} as default } from '${moduleUrl('./plugin-life-kinds.ts', import.meta.url)}';`,
  );
  const step = { use: `./${kind}.mjs`, options: { place: 'open sesame', release: 4711 } };
  writeFileSync(join(cwd, `${kind}.json`), JSON.stringify(placed(kind, step, { propagator: 'log', handler: 'log' })));
  const { stdout } = await typeCommand(['config', 'print', `${kind}.json`], { cwd });
  assert.match(stdout, '4711');
  return stdout.includes('sesame') ? 'shown' : 'hidden';
}

for (const [event, play, cells] of LIFE) {
  for (const kind of KINDS) {
    const cell = cells[kind];
    if (typeof cell === 'string') t(`${event}, ${kind}: ${cell}`, async () => assert.is(await play(kind), cell));
  }
}

t.run();
