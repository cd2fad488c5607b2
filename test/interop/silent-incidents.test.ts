// timeout: 1200s
/**
 * The incidents in which work goes silent or restarts, under the short rules. See incidents.test.ts for the stage.
 *
 * Simulated minutes are what costs, so a queue, a handler and a consumer share each story, and each has to raise its own alert.
 */

import type { FindingCode } from '../../core/kit/findings/kinds.ts';
import { assert, suite } from '../support/suite.ts';
import { libraryOf } from '../world/contracts.ts';
import type { Thread } from '../world/machine/contracts.ts';
import { assertIncidents } from './incidents/alerts.ts';
import { type Code, MINUTE_MS, type Process, SCRAPE_MS, Stage } from './incidents/stage.ts';

const t = suite('interop/silent incidents');
const HOUR_MS = 60 * MINUTE_MS;
/** We promise four minutes. */
const ALERT_WITHIN_MS = 3 * MINUTE_MS;
/** On the simulated network. */
const BROKER_PORT = 9092;
const CALLERS = ['mail', 'billing', 'consumer report'] as const;

interface Incident extends Code {
  /** The code of each subject's alert. */
  readonly causes: Readonly<Record<string, FindingCode>>;
  /** By then, the gauge has all of them. */
  readonly withinMinutes: number;
  /** What `status` prints, including the advice that `repair` follows. */
  readonly says: readonly RegExp[];
  /** Runs while all is well. */
  prepare?(stage: Stage): unknown;
  /** It runs beside the test. `isBroken` is true from now until the repair. */
  begin?(stage: Stage): unknown;
  /** The commands in the advice have run by now. */
  repair?(stage: Stage): unknown;
}

const never = () => new Promise<void>(() => {});
const restart = (stage: Stage) => stage.deploy();

/** The job `mail`, the handler `billing` and the consumer `report` all do this work. */
function everywhere(work: (stage: Stage, thread: Thread, caller: string) => unknown, concurrency = 5): Code {
  return {
    job: (stage, thread) => ({ concurrency, run: () => work(stage, thread, 'mail') }),
    pipelines(stage, thread) {
      const use = async () => void (await work(stage, thread, 'billing'));
      return [{ name: 'billing', topic: 'orders', handler: { use, concurrency } }];
    },
    onWorker: (stage, { app, thread }) =>
      app
        .consume('orders', { group: 'report', concurrency }, () => work(stage, thread, 'consumer report'))
        .subscribe({ error() {} }),
  };
}

/** Gives each of the three this much work. */
async function order(stage: Stage, count: number, everyMs = 0): Promise<void> {
  const publishing = Array.from({ length: count }, async (_, at) => {
    await stage.wait(at * everyMs);
    await stage.web.app.publish('orders', { type: 'order', partitionkey: `order-${at}` });
  });
  await Promise.all([stage.add(count, everyMs), ...publishing]);
}

function generators(stage: Stage, thread: Thread) {
  return ['hangs', 'completes', 'dries-up', 'unwatched'].map((name) => {
    const use = libraryOf(thread).plugin.defineGenerator({
      name,
      async *generate() {
        for (; ; await thread.sleep(30_000)) {
          if (!stage.isBroken) yield { type: 'price' };
          else if (name === 'hangs') await never();
          else if (name !== 'dries-up') return;
        }
      },
    });
    return { name, topic: 'prices', generator: { use, quietMs: name === 'unwatched' ? null : MINUTE_MS } };
  });
}

function consumeElsewhere(stage: Stage, group: string): Process {
  const consumer = stage.addProcess();
  consumer.app.consume('orders', { group }, () => {}).subscribe();
  return consumer;
}

/** Like a process manager with a backoff. Meanwhile, the web process has the port. */
function keepRestarting(stage: Stage, crashes = 0): void {
  stage.worker.thread.onEnd(async () => {
    await stage.wait(crashes < 3 ? 5000 : 80_000);
    if (!stage.isBroken) return;
    void stage.deploy();
    await stage.wait(1);
    keepRestarting(stage, crashes + 1);
  });
}

function crashLoop(culprit: string): Incident {
  return {
    ...everywhere(
      (stage, thread, caller) =>
        stage.isBroken && caller === culprit && thread.sleep(2000).then(() => new Promise(() => thread.kill())),
    ),
    causes: { 'the process': 'crash-loop' },
    withinMinutes: 1,
    says: [
      new RegExp(`the worker has started after a crash \\d times .* last crash: ${culprit}\n.*An orderly restart ends`),
    ],
    begin: (stage) => order(stage, 1).then(() => keepRestarting(stage)),
    repair: (stage) =>
      restart(stage)
        .then(() => stage.wait(10_000))
        .then(() => restart(stage)),
  };
}

function hangingReplicas(ids: readonly number[]): Incident {
  return {
    replicas: 3,
    causes: { 'the process': 'no-quorum' },
    withinMinutes: 2,
    says: [
      new RegExp(`nothing can be committed; replica ${ids[0]} hangs; replica ${ids[1]} hangs\n.*kill the process`),
    ],
    begin(stage) {
      for (const id of ids) void stage.worker.thread.workers[id - 1]?.block(HOUR_MS);
    },
    repair(stage) {
      stage.worker.thread.kill();
      return restart(stage);
    },
  };
}

/** A handler's calls end at its default timeout, so they fail instead. */
const HANGING = {
  causes: { mail: 'stalled', billing: 'attempts-failing', 'consumer report': 'stalled' },
  withinMinutes: 3.5,
  says: [
    /mail: 25 jobs have waited .* The oldest, for .*job.*, has run for \d minutes\n.*free it\. Or restart its process/,
    /billing: \d+ attempts have failed in a row/,
    /consumer report of topic orders is \d+ events behind, and no call has ended .*key "order-\d+"/,
  ],
  prepare: (stage) => order(stage, 2),
  begin: (stage) => order(stage, 30),
} satisfies Incident;

const INCIDENTS: Readonly<Record<string, Incident>> = {
  'calls that all hang': { ...HANGING, ...everywhere(({ isBroken }) => isBroken && never()), repair: restart },
  'a lock that is held for ever': {
    ...HANGING,
    ...everywhere(({ worker }) => worker.app.lock('/locks/ledger', () => {})),
    begin: (stage) =>
      stage.web.app.lock('/locks/ledger', async () => {
        await order(stage, 30);
        while (stage.isBroken) await stage.wait(1000);
      }),
  },
  'a 401 for every call': {
    ...everywhere(({ isBroken }, thread) => {
      if (isBroken) throw new (libraryOf(thread).plugin.NonRetryableError)('401 Unauthorized');
    }),
    causes: { mail: 'work-failing', billing: 'work-failing', 'consumer report': 'consumer-failing' },
    withinMinutes: 2,
    says: [
      /mail: 20 of the last 20 jobs .*401/,
      /billing: 20 of the last 20 events .*401/,
      /report .*401.*\n.*restart its process/,
    ],
    begin: (stage) => order(stage, 20, 3000),
    repair: restart,
  },
  ...Object.fromEntries(CALLERS.map((caller) => [`a crash loop in ${caller}`, crashLoop(caller)])),
  'an ownThread that keeps dying': {
    hasOwnThread: true,
    job: (stage, thread) => ({
      run: () => stage.isBroken && thread.sleep(50_000).then(() => new Promise(() => thread.kill())),
    }),
    causes: { 'the process': 'crash-loop' },
    withinMinutes: 3,
    says: [/has started after a crash \d times .* last crash: mail\n/],
    begin: (stage) => stage.add(1),
    repair: restart,
  },
  'generators that hang, complete or dry up': {
    pipelines: generators,
    causes: { hangs: 'generator-quiet', completes: 'generator-ended', 'dries-up': 'generator-quiet' },
    withinMinutes: 1.5,
    says: [
      /hangs: its generator has given no event for \d minutes\n.*restart the process/,
      /completes: .*\n.*Restart the process/,
    ],
    repair(stage) {
      assert.is(stage.lines.filter((line) => line.startsWith('unwatched: its generator has ended')).length, 1);
      return restart(stage);
    },
  },
  "a consumer's process that is gone after a deploy": {
    pipelines: () => [{ name: 'billing', topic: 'orders', handler: { use() {} } }],
    causes: { 'consumer report': 'consumer-gone' },
    withinMinutes: 5.5,
    says: [
      /consumer report of topic orders has had no member for \d minutes, and its lag has grown.*\n.*Start the process/,
    ],
    async prepare(stage) {
      const { thread } = consumeElsewhere(stage, 'report');
      await order(stage, 2, 2000);
      thread.kill();
      await restart(stage);
    },
    begin: (stage) => order(stage, 4, MINUTE_MS),
    async repair(stage) {
      // The seek in the advice has retired the group, so more events bring no finding back.
      await order(stage, 2, 30_000);
      assert.equal((await stage.web.app.status()).findings, []);
      consumeElsewhere(stage, 'report');
    },
  },
  'a consumer of a Kafka topic that is gone': {
    setUp({ operator }) {
      const ensemble = {
        inMemory: true,
        replicas: 1,
        clientPort: null,
        kafkaPort: BROKER_PORT,
        kafkaInitialRebalanceDelayMs: 0,
      };
      return libraryOf(operator).threadkeeper.start({ config: { ensemble }, log() {} });
    },
    pipelines() {
      const propagator = { use: 'kafka', options: { brokers: `127.0.0.1:${BROKER_PORT}`, partitions: 1 } };
      const generator = { use: 'interval', options: { everyMs: MINUTE_MS } };
      return [{ name: 'ticks', topic: 'orders', propagator, generator }];
    },
    causes: { 'consumer report': 'consumer-gone' },
    withinMinutes: 6,
    says: [/consumer report of topic orders has had no member .*\n.*Start the process.*call `seek/],
    async prepare(stage) {
      const { thread } = consumeElsewhere(stage, 'report');
      await stage.wait(10_000);
      thread.kill();
    },
    repair: (stage) => consumeElsewhere(stage, 'report'),
  },
  'two of three replicas that hang': hangingReplicas([2, 3]),
  'two hanging replicas, of which one reports the findings': hangingReplicas([1, 2]),
};

/** @returns the index of the first scrape that fits, with the texts of all targets */
async function untilScraped(stage: Stage, minutes: number, fits: (text: string) => boolean): Promise<number> {
  const first = stage.scrapes.length;
  let text = '';
  for (let at = first; at <= first + (minutes * MINUTE_MS) / SCRAPE_MS; at++) {
    while (stage.targets.some(({ length }) => length <= at)) await stage.wait(1000);
    text = stage.targets.map((scrapes) => scrapes[at] ?? 'threadkeeper_finding unknown').join('\n');
    if (fits(text)) return at;
  }
  throw new Error(
    `after ${minutes} minutes: ${text.match(/^threadkeeper_finding.*/gm)}\n${stage.lines.slice(-8).join('\n')}`,
  );
}

/** @returns the commands in the advice of the causes */
async function assertShown(stage: Stage, { causes, says }: Incident): Promise<readonly string[]> {
  const [{ exitCode, output }, onPage, { findings = [] }] = await Promise.all([
    stage.command(),
    stage.pageCodes(),
    stage.web.app.status(),
  ]);
  assert.is(exitCode, 0, output);
  for (const expected of says) assert.match(output, expected, `${expected} is not in:\n${output}`);
  assert.equal(onPage.toSorted(), findings.map(({ code }) => code).toSorted());
  for (const { advice } of findings) assert.not.match(advice, 'concurrency');
  return Object.entries(causes).flatMap(([subject, code]) => {
    const worst = findings.find((one) => subject === 'the process' || (one.pipeline ?? one.detail).startsWith(subject));
    assert.is(worst?.code, code);
    assert.match(output, `${code}]`);
    return Array.from(worst?.advice.matchAll(/`threadkeeper (.*?)`/g) ?? [], ([, command = '']) => command);
  });
}

for (const [name, incident] of Object.entries(INCIDENTS))
  t(`${name}: one alert, the same cause in every tool, and advice that ends it`, async () => {
    const { causes, withinMinutes } = incident;
    const { targets, firing } = await Stage.play(incident, async (stage) => {
      await incident.prepare?.(stage);
      await stage.wait(2000);
      stage.isBroken = true;
      void incident.begin?.(stage);
      const series = Object.entries(causes).map(
        ([subject, code]) => new RegExp(`_incident.code="${code}".*subject="${subject}"`),
      );
      const foundAt = await untilScraped(stage, withinMinutes, (text) => series.every((one) => one.test(text)));
      await stage.wait(ALERT_WITHIN_MS + SCRAPE_MS);
      const firing = [foundAt + ALERT_WITHIN_MS / SCRAPE_MS, stage.scrapes.length - 1] as const;
      const commands = await assertShown(stage, incident);

      stage.isBroken = false;
      for (const command of commands) {
        const { exitCode, output } = await stage.command(command);
        assert.is(exitCode, 0, `${command}: ${output}`);
      }
      await incident.repair?.(stage);
      await untilScraped(stage, 1, (text) => !text.includes('threadkeeper_finding'));
      return { targets: stage.targets, firing };
    });
    assertIncidents(targets, { causes, firing });
  });

t('a process whose port comes and goes raises one alert, whether or not it can name the cause', () => {
  const loop = 'threadkeeper_incident{code="crash-loop",level="bad",subject="the process"} 50';
  const cycles = (up: string, failed: number, count: number) =>
    Array.from({ length: count }, () => [up, ...Array(failed).fill(null)]).flat();
  assertIncidents([[...cycles(loop, 20, 2), '']], { causes: { 'the process': 'crash-loop' }, firing: [12, 40] });
  assertIncidents([[...cycles('', 1, 20), '']], { causes: { 'the process': 'down' }, firing: [13, 39] });
});

function findingsIn({ scrapes }: Stage): readonly string[] {
  const found = scrapes.join('\n').matchAll(/^threadkeeper_finding\{code="(.*?)".*pipeline="(.*?)"/gm);
  return [...new Set(Array.from(found, ([, code, pipeline]) => `${pipeline} ${code}`))].toSorted();
}

t(
  'batches of 20 minutes, also under a rate limit, and one bad address in a thousand keep their findings, without an alert',
  async () => {
    const pipelines = (_: Stage, thread: Thread) => {
      const { defineJob } = libraryOf(thread).workflow;
      const check = ({ data }: { readonly data?: unknown }) => assert.is.not(data, 500, 'bad address');
      const handlers = {
        batch: defineJob({ name: 'batch', concurrency: 1, run: () => thread.sleep(20_000) }),
        limited: defineJob({ name: 'limited', limits: { perSecond: 1 / 20 }, run() {} }),
        letters: defineJob({ name: 'letters', run: check }),
      };
      return [
        ...Object.entries(handlers).map(([name, use]) => ({ name, topic: name, handler: { use } })),
        { name: 'addresses', topic: 'letters', handler: { use: check } },
      ];
    };
    const stage = await Stage.play({ pipelines }, async (stage) => {
      const sizes = Object.entries({ batch: 60, limited: 60, letters: 1000 });
      for (const [name, length] of sizes) {
        const jobs = stage.jobs(name);
        await Promise.all(Array.from({ length }, (_, at) => jobs.start(at)));
      }
      await stage.wait(20.5 * MINUTE_MS);
      assert.equal(
        await Promise.all(sizes.map(async ([name]) => (await stage.jobs(name).counts()).done)),
        [60, 60, 999],
      );
      return stage;
    });
    assert.equal(
      findingsIn(stage).filter((one) => !one.endsWith('retrying')),
      ['addresses dead-letters', 'batch backlog', 'letters runs-failed', 'limited backlog'],
    );
    assertIncidents(stage.targets, { causes: {} });
  },
);

t('calls of 25 seconds that keep up raise no alert, and neither does a rolling deploy every five minutes', async () => {
  const stage = await Stage.play(
    everywhere((_, thread) => thread.sleep(25_000)),
    async (stage) => {
      void order(stage, 90, 10_000);
      for (let deploys = 0; deploys < 3; deploys++) {
        await stage.wait(MINUTE_MS);
        const from = stage.scrapes.length;
        await stage.wait(4 * MINUTE_MS);
        assert.equal(
          stage.scrapes
            .slice(from)
            .join('\n')
            .match(/^threadkeeper_finding.*/gm),
          null,
        );
        await stage.rollOver();
      }
      await stage.wait(MINUTE_MS);
      assert.is((await stage.jobs().counts()).done, 90);
      assert.equal((await stage.web.app.status()).findings, []);
      return stage;
    },
  );
  assertIncidents(stage.targets, { causes: {} });
});

t.run();
