/**
 * Gives each setting of a handler to a handler, a job and a workflow, in the definition and in the configuration. It works, or the
 * start warns (E472). A new setting breaks the build until it has a row.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { EVENT_RETRY_SETTINGS } from '../../core/events/scheduling/poison.ts';
import { type EventInit, UnavailableError } from '../../core/hooks/index.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { resolveSettings } from '../../core/kit/resolve-settings.ts';
import type { HANDLER_SETTINGS } from '../../runtime/pipelines/base/config/pipeline-config.ts';
import { eventually } from '../support/eventually.ts';
import { handler, job, KINDS, SCHEMA, type Work, workflow } from '../support/kinds-of-work.ts';
import { PathRig } from '../support/path-rig.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/handler settings', { timeoutMs: 120_000 });
t.after.each(() => PathRig.closeAll());

type Kind = keyof typeof KINDS;
type Place = 'definition' | 'configuration';
type Settings = Readonly<Record<string, unknown>>;
type Name = Exclude<keyof typeof HANDLER_SETTINGS, 'use' | 'retry'> | `retry.${keyof typeof EVENT_RETRY_SETTINGS}`;

interface Row {
  readonly value: unknown;
  /** The kinds for which the start warns, by place. */
  readonly warns?: Partial<Record<Place, readonly Kind[]>>;
  /** Other settings that it needs: of the definition, the configuration, and the pipeline. */
  readonly needs?: Partial<Record<Place | 'pipeline', Settings>>;
  /** The handler has `handleBatch`. */
  readonly hasBatches?: boolean;
  /** Must be true with the setting, and false without it. */
  readonly works?: (trial: Trial) => Promise<boolean>;
}

const ALL = ['handler', 'job', 'workflow'] as const;
const ONLY_CONFIGURED = { definition: ALL };
const NOWHERE = { definition: ALL, configuration: ALL };
const RUNS = ['job', 'workflow'] as const;
const ONLY_BATCHES = { warns: { definition: RUNS, configuration: RUNS }, hasBatches: true };
const WORK_MS = 20_000;
const LARGE = 'x'.repeat(100_000);
const STUCK_SCHEMA = { '~standard': { ...SCHEMA['~standard'], validate: () => new Promise(() => {}) } };
const EXACT = { delayMs: 400, jitter: 0, attempts: 3 };

class Trial {
  readonly rig: PathRig;
  readonly calls: { data: unknown; options: unknown; atMs: number; signal: AbortSignal }[] = [];
  #sent = 0;

  constructor(kind: Kind, { definition = {}, configuration, pipeline }: NonNullable<Row['needs']>) {
    const use = KINDS[kind]({ topic: 'in', ...definition }, this.#work);
    const config = { limiters: { api: { concurrent: 2 } } };
    const settings = { use, retry: undefined, ...configuration };
    this.rig = new PathRig({ handler: () => ({}), settings, pipeline: { ...pipeline }, config });
  }

  readonly #work: Work = async (call) => {
    this.calls.push({ ...call, atMs: this.rig.clock.now() });
    if (call.data === 'fail') throw new Error('broken');
    if (call.data === 'down') throw new UnavailableError('down');
    await this.rig.clock.wait(WORK_MS, call.signal);
  };

  async send(count: number, event: Partial<EventInit> = {}, thenMs = 100): Promise<this> {
    const keys = Array.from({ length: count }, () => `a/${this.#sent++}`);
    await this.rig.publish(keys, { type: 'start', ...event });
    await this.rig.clock.advance(thenMs);
    return this;
  }

  /** The times between the attempts of one failing piece of work. */
  async delays(data = 'fail'): Promise<string> {
    const { calls } = await this.send(1, { data }, 10_000);
    return calls
      .slice(1)
      .map(({ atMs }, at) => atMs - (calls[at]?.atMs ?? 0))
      .join();
  }

  /** A stop runs in real time, so we cannot measure it. @returns the time limits that it has set */
  async stop(): Promise<readonly number[]> {
    const { timeout } = AbortSignal;
    const limits: number[] = [];
    AbortSignal.timeout = (ms) => {
      limits.push(ms);
      return timeout(ms);
    };
    await this.rig.pipelines.stop().finally(() => Object.assign(AbortSignal, { timeout }));
    return limits;
  }

  hasLogged(text: string): boolean {
    return this.rig.lines.some((line) => line.includes(text));
  }
}

const runsTwo = async (trial: Trial) => (await trial.send(4)).calls.length === 2;
const inAnHour = ({ rig }: Trial) => new Date(rig.clock.now() + 3_600_000).toISOString();

function retryRow(value: number, delays: string, retry: Settings = EXACT, data?: string): Row {
  return { value, needs: { definition: { retry } }, works: async (trial) => (await trial.delays(data)) === delays };
}

const ROWS: Record<Name, Row> = {
  'retry.attempts': retryRow(2, '400'),
  'retry.delayMs': retryRow(300, '300,600'),
  'retry.maxDelayMs': retryRow(500, '400,500'),
  'retry.jitter': retryRow(0, '400,800', { ...EXACT, jitter: undefined }),
  'retry.unavailableMs': retryRow(1000, '400,800', { ...EXACT, attempts: 1 }, 'down'),
  timeoutMs: {
    value: 2000,
    warns: { definition: ['workflow'] },
    works: async (trial) => (await trial.send(1, {}, 2500)).calls[0]?.signal.aborted === true,
  },
  concurrency: { value: 2, works: runsTwo },
  limits: { value: { concurrent: 2 }, needs: { definition: { concurrency: 4 } }, works: runsTwo },
  limiter: { value: 'api', needs: { definition: { concurrency: 4 } }, works: runsTwo },
  priorities: {
    value: true,
    needs: { definition: { concurrency: 1, priorities: false } },
    async works(trial) {
      await trial.send(4);
      await trial.send(1, { data: 'urgent', priority: 1 }, WORK_MS);
      return trial.calls[1]?.data === 'urgent';
    },
  },
  options: {
    value: { color: 'red' },
    needs: { definition: { options: SCHEMA } },
    works: async (trial) => propertiesOf((await trial.send(1)).calls[0]?.options).color === 'red',
  },
  order: {
    value: 'key',
    warns: ONLY_CONFIGURED,
    needs: { pipeline: { operators: [{ use: 'filter', options: { where: { part: 'type', is: 'start' } } }] } },
    works: async (trial) => (await trial.send(1)).calls.length === 1 && trial.rig.status.handled === 1,
  },
  onPoison: {
    value: 'park',
    warns: ONLY_CONFIGURED,
    works: async (trial) => (await trial.send(1, { data: 'invalid' })).rig.status.parkedKeys === 1,
  },
  onExpired: {
    value: 'dead-letter',
    warns: ONLY_CONFIGURED,
    works: async (trial) =>
      (await trial.send(1, { expiresat: new Date(1).toISOString() })).rig.status.deadLetters === 1,
  },
  deadLetter: {
    value: { topic: 'refused' },
    warns: ONLY_CONFIGURED,
    async works(trial) {
      const { topics } = (await trial.send(1, { data: 'invalid' })).rig.pipelines.status();
      return topics.some(({ name, published }) => name === 'refused' && published === 1);
    },
  },
  stopTimeoutMs: {
    value: 77,
    needs: { configuration: { stopTimeoutMs: 1 } },
    warns: ONLY_CONFIGURED,
    works: async (trial) =>
      (await (await trial.send(1)).stop()).includes(77) && trial.calls[0]?.signal.aborted === true,
  },
  stateMiB: {
    value: 1,
    warns: ONLY_CONFIGURED,
    works: async (trial) =>
      (await trial.send(14, { data: LARGE, notbefore: inAnHour(trial) })).hasLogged('stateMiB (1)'),
  },
  setAsideMax: {
    value: 0,
    warns: ONLY_CONFIGURED,
    needs: { configuration: { stateMiB: 1 }, pipeline: { inFlightMax: 2 } },
    works: async (trial) => (await trial.send(14, { data: LARGE, notbefore: inAnHour(trial) })).rig.status.delayed < 14,
  },
  backlogMiB: {
    value: 1,
    warns: ONLY_CONFIGURED,
    // Only unhandled events count, and a run's start is usually handled at once.
    needs: {
      definition: { limits: { perTenant: {} }, concurrency: 1, input: STUCK_SCHEMA },
      pipeline: { inFlightMax: 2 },
    },
    works: async (trial) => (await trial.send(16, { data: LARGE }, 2000)).hasLogged('backlogMiB (1)'),
  },
  batchMax: {
    value: 2,
    ...ONLY_BATCHES,
    works: async (trial) => (await trial.send(4)).calls[0]?.data === 'a batch of 2',
  },
  batchWaitMs: {
    value: 150,
    ...ONLY_BATCHES,
    works: async (trial) => (await (await trial.send(1)).send(1)).calls[0]?.data === 'a batch of 2',
  },
  // These definitions have no `file`. The last test has one.
  threads: { value: 2, warns: NOWHERE },
  memoryMiB: { value: 64, warns: NOWHERE },
  idleMs: { value: 50, warns: NOWHERE },
};

/** A definition or a start that refuses the setting by name counts as a warning. */
async function outcomeOf(
  kind: Kind,
  name: string,
  { value, needs = {}, hasBatches, works }: Row,
  place?: Place,
): Promise<string> {
  const [outer = '', inner] = name.split('.');
  const setting = { [outer]: inner === undefined ? value : { [inner]: value } };
  let trial: Trial | undefined;
  try {
    const settings = resolveSettings(needs, place && { [place]: setting });
    trial = new Trial(hasBatches && kind === 'handler' ? 'batches' : kind, settings);
    await trial.rig.restart();
  } catch (error) {
    await trial?.rig.close();
    if (String(error).includes(outer)) return 'warns';
    throw error;
  }
  try {
    if (trial.hasLogged(outer)) return 'warns';
    return (await works?.(trial)) ? 'works' : 'nothing';
  } finally {
    await trial.rig.close();
  }
}

for (const [name, row] of Object.entries(ROWS)) {
  // In a definition, `options` is the schema.
  const places: Place[] = name === 'options' ? ['configuration'] : ['definition', 'configuration'];
  for (const kind of ALL)
    t(`${name} works for a ${kind}, or the start warns`, async () => {
      for (const place of places) {
        const expected = row.warns?.[place]?.includes(kind) ? 'warns' : 'works';
        assert.is(await outcomeOf(kind, name, row, place), expected, `in the ${place}`);
      }
      if (row.works) assert.is.not(await outcomeOf(kind, name, row), 'works', 'without the setting');
    });
}

t("a reload applies a configured value to a job, also if that value is a handler's default", async () => {
  const trial = new Trial('job', { definition: { retry: EXACT } });
  await trial.rig.restart();
  await trial.rig.change({ retry: { delayMs: 100 } });
  assert.is(await trial.delays(), '100,200');
});

t(
  "with a file, the definition's threads count, and so do an rc file's threads, memoryMiB, idleMs and retry",
  async () => {
    const directory = makeTemporaryDirectory('handler-settings');
    const configured = { threads: 1, memoryMiB: 96, idleMs: 1, retry: { attempts: 2 } };
    const pipelines = [handler, job, workflow].flatMap((use) => {
      const source = JSON.stringify(use.handlerFile);
      writeFileSync(join(directory.path, `${use.name}.mjs`), `export { ${use.name} as default } from ${source};`);
      return Object.entries({ defined: {}, configured }).map(([place, settings]) => {
        const name = `${use.name}-${place}`;
        return { name, topic: name, handler: { use: `./${use.name}.mjs`, ...settings } };
      });
    });
    writeFileSync(join(directory.path, '.threadkeeperrc.json'), JSON.stringify({ pipelines }));
    const ensemble = { inMemory: true, replicas: 1, clientPort: 0 };
    const runtime = await start({
      log() {},
      env: {},
      file: join(directory.path, '.threadkeeperrc.json'),
      flags: ensemble,
    });
    let keys = 0;
    const ask = async (topic: string) =>
      propertiesOf(await runtime.request(topic, { type: 'start', partitionkey: `${keys++}` }, { timeoutMs: 60_000 }));
    try {
      for (const kind of ALL) {
        assert.is((await ask(`${kind}-defined`)).threadId, 0, kind);
        const { threadId, heapMiB } = await ask(`${kind}-configured`);
        assert.is(heapMiB, 96, kind);
        await eventually(async () => (await ask(`${kind}-configured`)).threadId !== threadId, { everyMs: 100 });
      }
    } finally {
      await runtime.close();
      directory.remove();
    }
  },
);

t.run();
