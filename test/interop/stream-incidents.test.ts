// timeout: 900s
/**
 * The incidents in which a stream's numbers are missing or wrong. See incidents.test.ts for the stage.
 *
 * Each story happens to all pipelines of `Meters` at once. The repair has only the advice to go by: it takes the commands and the
 * numbers from there. In the end, the results have to equal a plain computation.
 */

import type { Finding } from '../../core/kit/findings/finding.ts';
import type { FindingCode } from '../../core/kit/findings/kinds.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { assert, suite } from '../support/suite.ts';
import type { Thread } from '../world/machine/contracts.ts';
import { assertAlerts, assertIncidents } from './incidents/alerts.ts';
import {
  Meters,
  propagatorOf,
  type Reading,
  type Settings,
  type Streams,
  startBroker,
  WINDOW_MS,
} from './incidents/meters.ts';
import { type Code, MINUTE_MS, SCRAPE_MS, Stage } from './incidents/stage.ts';

type ThreadMemory = typeof import('../../runtime/kit/thread-memory.ts');

const t = suite('interop/stream incidents');
const DAY_MS = 24 * 60 * MINUTE_MS;
const ALERT_WITHIN_MS = 3 * MINUTE_MS;

interface Incident extends Pick<Code, 'onWorker'> {
  readonly settings: Partial<Settings>;
  readonly finding: FindingCode;
  /** Each pipeline's finding has it. */
  readonly says: RegExp;
  /** The log has it for each pipeline. */
  readonly logs?: RegExp;
  /** A scrape has them. */
  readonly metrics?: readonly RegExp[];
  /** Default: `usualReadings`. */
  readonly readingsAt?: typeof usualReadings;
  happen(stage: Stage, meters: Meters): Promise<unknown>;
  /** Does what the advice says in words. Its commands run afterwards. */
  follow?(advice: string, stage: Stage, meters: Meters): Promise<unknown>;
  /** Runs once the commands have. */
  finish?(stage: Stage, meters: Meters): Promise<unknown>;
  /** Which readings belong in the results. Default: all. */
  counts?(reading: Reading): boolean;
}

/** Sends readings every ten seconds. */
async function measure(stage: Stage, meters: Meters, rounds: number, readingsAt = usualReadings): Promise<void> {
  for (let round = 0; round < rounds; round++) {
    await meters.send(stage, readingsAt(stage.operator.now()));
    await stage.wait(WINDOW_MS);
  }
}

function usualReadings(timeMs: number): readonly Reading[] {
  return [
    { input: 'north', key: 'roof', timeMs },
    { input: 'north', key: 'cellar', timeMs },
    { input: 'south', key: 'garage', timeMs },
  ];
}

async function forEachPipeline({ names }: Meters, stage: Stage, command: string): Promise<void> {
  for (const name of names) await run(stage, command.replace('PIPELINE', name));
}

async function run(stage: Stage, command: string): Promise<void> {
  const { exitCode, output } = await stage.command(command);
  assert.is(exitCode, 0, `${command}: ${output}`);
}

/** Deploys the number that the advice gives for this option. */
function setting(option: keyof Settings['time']): NonNullable<Incident['follow']> {
  return (advice, stage, { settings }) => {
    settings.time[option] = Number(new RegExp(`\`${option}\` to (\\d+)`).exec(advice)?.[1]);
    return stage.deploy();
  };
}

const INCIDENTS: Readonly<Record<string, Incident>> = {
  'a merge that stays paused': {
    settings: { merging: ['rc', 'defined'] },
    finding: 'paused',
    says: /it is paused, and 18 events have waited for up to \d+ minutes \(not merged yet: 12 in \w+-north, 6 in \w+-south\)/,
    metrics: [
      /_merge_waiting\{pipeline="rc-log".*\} 18$/m,
      /_merge_oldest_waiting_seconds\{pipeline="defined-kafka".*\} [3-9]\d\d/,
      /_group_lag\{group="defined-log",topic="log-north"\} 12$/m,
      // No process that an autoscaler adds could help.
      /_work_waiting\{pipeline="rc-kafka".*\} 0$/m,
    ],
    async happen(stage, meters) {
      await forEachPipeline(meters, stage, 'events pause PIPELINE');
      await measure(stage, meters, 6);
      const { output } = await stage.command('events lag');
      assert.is(output.match(/ has not merged yet: 12 in \w+-north, 6 in \w+-south$/gm)?.length, 4, output);
    },
  },
  'retention that outruns a pause': {
    // On `log`, retention spares the inputs of a definition that merges.
    settings: { merging: ['defined-kafka'], retentionMs: MINUTE_MS },
    finding: 'retention-loss',
    says: /retention has removed up to (12 events of topic \w+-north|18 events of topics) .*offsets \d+ to \d+ of/,
    async happen(stage, meters) {
      await forEachPipeline(meters, stage, 'events pause PIPELINE');
      await measure(stage, meters, 6);
      await stage.wait(MINUTE_MS + 2 * WINDOW_MS);
      // A paused reader has read a little ahead, and now loses that too.
      await stage.deploy();
    },
    async follow(advice, stage, meters) {
      assert.match(advice, /^Resume .* raise the topic's retention.* publish all that the topic no longer has again/);
      await forEachPipeline(meters, stage, 'events resume PIPELINE');
      meters.settings.retentionMs = DAY_MS;
      await stage.deploy();
      await meters.sendAgain(stage);
    },
    async finish(stage) {
      // The propagator `kafka` reports the same loss, until the process ends.
      const { findings = [] } = await stage.web.app.status();
      assert.equal(
        findings.map(({ code, detail }) => `${code}: ${detail}`),
        ['plugin-degraded: kafka: kafka-north/0: offsets 6 to 17 were removed before they were read'],
      );
      await stage.deploy();
    },
  },
  'a sensor whose clock is 50 minutes ahead': {
    settings: {},
    finding: 'discards',
    says: /\(late\): event \S+ of key "attic" has moved the watermark with its time \S+, which was 50 minutes ahead of/,
    logs: /discards events \(late\).* key "attic" has moved the watermark/,
    async happen(stage, meters) {
      await meters.send(stage, [{ input: 'north', key: 'attic', timeMs: stage.operator.now() + 50 * MINUTE_MS }]);
      await measure(stage, meters, 6);
    },
    follow: setting('aheadMs'),
    async finish(stage, meters) {
      // The reprocess has set the sensor's reading aside, and its time stays wrong.
      const { findings = [] } = await stage.web.app.status();
      for (const { advice } of findings) assert.match(advice, /or discard them/);
      await forEachPipeline(meters, stage, 'events dlq discard PIPELINE --yes');
    },
    counts: ({ key }) => key !== 'attic',
  },
  'an input whose producer is 90 seconds behind': {
    settings: { merging: ['rc', 'defined'] },
    finding: 'discards',
    says: /\(late\): the input \w+-south lags up to [89]0 seconds behind \w+-north, where event \S+ of key "roof" has moved/,
    logs: /discards events \(late\).* the input \w+-south lags/,
    readingsAt: (nowMs) =>
      usualReadings(nowMs).map((one) => (one.input === 'south' ? { ...one, timeMs: nowMs - 90_000 } : one)),
    async happen(stage, meters) {
      await measure(stage, meters, 9, this.readingsAt);
    },
    async follow(advice, stage, meters) {
      await setting('outOfOrderMs')(advice, stage, meters);
      await measure(stage, meters, 2, this.readingsAt);
    },
  },
  'state in memory that nears the limit of the heap': {
    settings: { places: [['memory', 'memory']] },
    finding: 'state-near-limit',
    says: /the state of its operators takes about \d+ MiB, and nears the limit of the heap \(4 MiB\).* its topic is in memory/,
    onWorker(_, { thread }) {
      thread.load<ThreadMemory>('runtime/kit/thread-memory.js').threadBudget.limitBytes = 4 << 20;
    },
    happen(stage, meters) {
      const timeMs = stage.operator.now();
      const keys = Array.from({ length: 1200 }, (_, at) => String(at).padEnd(900, '.'));
      return meters.send(
        stage,
        keys.map((key) => ({ input: 'north', key, timeMs })),
      );
    },
    async follow(advice, stage, meters) {
      assert.match(advice, /"propagator": "log".* publish its events again/);
      meters.settings.places = [['memory', 'log']];
      await stage.deploy();
      await meters.sendAgain(stage);
    },
  },
};

/** @returns the index of the first new scrape that fits */
async function untilScraped(stage: Stage, minutes: number, fits: (scrape: string) => boolean): Promise<number> {
  const first = stage.scrapes.length;
  for (let at = first; at <= first + (minutes * MINUTE_MS) / SCRAPE_MS; at++) {
    while (stage.scrapes.length <= at) await stage.wait(1000);
    const scrape = stage.scrapes[at];
    if (scrape && fits(scrape)) return at;
  }
  throw new Error(`after ${minutes} minutes: ${(await stage.command()).output}\n${stage.lines.slice(-12).join('\n')}`);
}

/** @returns the worst finding of each pipeline */
async function assertShown(stage: Stage, { names }: Meters, incident: Incident): Promise<readonly Finding[]> {
  const { finding: code, says, logs, metrics = [] } = incident;
  const [{ output }, page, { findings = [] }] = await Promise.all([
    stage.command(),
    stage.dashboard(),
    stage.web.app.status(),
  ]);
  for (const metric of metrics) assert.match(stage.scrapes.at(-1) ?? '', metric);
  return names.map((name) => {
    const found = findings.find(({ pipeline }) => pipeline === name);
    const [onPage] = ('code' in page ? [] : page.pipelines).find((one) => one.name === name)?.findings ?? [];
    const printed = output.split('\n').find((line) => line.includes(`${name}: `) && line.includes(`${code}]`));
    assert.ok(found !== undefined, output);
    assert.equal([found.code, onPage?.code, onPage?.advice], [code, code, found.advice]);
    for (const text of [found.detail, onPage?.detail, printed])
      assert.match(text ?? output, says, `${says} is not in: ${text}`);
    if (logs)
      assert.ok(
        stage.lines.some((line) => line.startsWith(`[${name}] `) && logs.test(line)),
        stage.lines.join('\n'),
      );
    return found;
  });
}

async function followAdvice(stage: Stage, meters: Meters, incident: Incident, findings: readonly Finding[]) {
  await incident.follow?.(findings[0]?.advice ?? '', stage, meters);
  await stage.wait(5000);
  const commands = findings.flatMap(({ advice }) =>
    Array.from(advice.matchAll(/`threadkeeper (.*?)`/g), ([, one = '']) => one),
  );
  for (const command of commands) {
    const isReprocess = command.includes('reprocess');
    // Its results replace the earlier ones.
    if (isReprocess) meters.forgetResultsOf(command.split(' ')[2] ?? '');
    await run(stage, isReprocess ? `${command} --yes` : command);
  }
}

for (const [name, incident] of Object.entries(INCIDENTS))
  t(`${name}: the same cause in every tool, and advice that repairs the results`, async () => {
    const meters = new Meters(incident.settings);
    const { finding: code, counts = () => true, onWorker = () => {} } = incident;
    const { scrapes, alertAt } = await Stage.play({ ...meters.code, onWorker }, async (stage) => {
      await measure(stage, meters, 3, incident.readingsAt);
      await incident.happen(stage, meters);
      const series = meters.names.map((one) => new RegExp(`_incident.code="${code}".*subject="${one}"`));
      const foundAt = await untilScraped(stage, 6, (scrape) => series.every((one) => one.test(scrape)));
      await followAdvice(stage, meters, incident, await assertShown(stage, meters, incident));

      await stage.wait(10_000);
      await incident.finish?.(stage, meters);
      await forEachPipeline(meters, stage, `events advance PIPELINE --to ${stage.operator.now() + WINDOW_MS} --yes`);
      await untilScraped(stage, 1, (scrape) => !scrape.includes('threadkeeper_finding'));
      assert.equal([...meters.results].toSorted(), [...meters.expected(counts)].toSorted());
      // Simulated minutes are what costs. Nothing changes while the alert is pending, so one scrape stands for that time.
      const pending = Array(ALERT_WITHIN_MS / SCRAPE_MS).fill(stage.scrapes[foundAt]);
      return { scrapes: stage.scrapes.toSpliced(foundAt, 0, ...pending), alertAt: foundAt + pending.length };
    });
    const causes = Object.fromEntries(meters.names.map((one) => [one, code]));
    assertIncidents([scrapes], { causes, firing: [alertAt, alertAt] });
    const query = `ALERTS{alertstate="firing",code="${code}"}`;
    assertAlerts(scrapes, [{ at: alertAt, query, alerts: ['ThreadkeeperNeedsAttention'] }]);
  });

interface Ordinary {
  /** Of the window. */
  readonly sizeMs?: number;
  /** Only events with this field pass. */
  readonly needs?: 'alarm' | 'coupon';
  /** The events of each minute. */
  eventsAt(minute: number, nowMs: number): readonly (readonly [timeMs: number, data: object])[];
}

const range = (length: number) => Array.from({ length }, (_, at) => at);

const ORDINARY: Readonly<Record<string, Ordinary>> = {
  backfill: {
    eventsAt: (minute, nowMs) =>
      range(minute < 3 ? 400 : 0).map((at) => [nowMs - (365 - minute) * DAY_MS + at * 500, {}]),
  },
  'quiet-night': {
    eventsAt: (minute, nowMs) => (minute === 0 || minute === 2 ? [[nowMs, {}]] : []),
  },
  'window-of-a-day': { sizeMs: DAY_MS, eventsAt: (_, nowMs) => range(8).map(() => [nowMs, {}]) },
  'rare-alarm': {
    needs: 'alarm',
    eventsAt: (minute, nowMs) => range(300).map((at) => [nowMs, { alarm: minute + at === 0 }]),
  },
  'some-have-coupons': {
    needs: 'coupon',
    eventsAt: (_, nowMs) => range(300).map((at) => [nowMs, at === 0 ? { coupon: true } : {}]),
  },
};

/** A plain pipeline reads each topic, and so does a definition that has to merge it. Only a backlog is measured differently on `kafka`. */
const ORDINARY_TOPICS = Object.entries(ORDINARY).flatMap(([name, situation]) => {
  const places = name === 'backfill' ? (['log', 'kafka'] as const) : (['log'] as const);
  return places.map((place) => ({ ...situation, topic: `${name}-${place}`, place }));
});

const ORDINARY_APP: Code = {
  setUp: startBroker,
  pipelines: () =>
    ORDINARY_TOPICS.map(({ topic, needs, sizeMs = WINDOW_MS }) => {
      const filters = needs ? [{ use: 'filter', options: { where: { part: `data.${needs}`, is: true } } }] : [];
      const operators = [...filters, { use: 'window', options: { tumbling: { sizeMs } } }];
      return { name: `rc-${topic}`, topic, operators, to: 'totals' };
    }),
  streams: (_, thread: Thread) => ({
    topics: Object.fromEntries(ORDINARY_TOPICS.map(({ topic, place }) => [topic, { propagator: propagatorOf(place) }])),
    definitions: ORDINARY_TOPICS.map(({ topic, needs, sizeMs = WINDOW_MS }) =>
      thread.load<Streams>('plugins/streams/index.js').definePipeline(`defined-${topic}`, (from) =>
        from(topic)
          .filter((data) => needs === undefined || propertiesOf(data)[needs] === true)
          .keyBy(() => 'all')
          .window({ tumbling: { sizeMs } })
          .aggregate({ count: { by: 'count' } })
          .to('totals'),
      ),
    ),
  }),
};

t(
  'a backfill, a quiet night, a window of a day, a rare match and an optional field give no finding, notice or alert',
  async () => {
    const scrapes = await Stage.play(ORDINARY_APP, async (stage) => {
      for (const minute of range(6)) {
        for (const { topic, eventsAt } of ORDINARY_TOPICS) {
          const events = eventsAt(minute, stage.operator.now()).map(([timeMs, data], at) => {
            return { type: 'reading', partitionkey: `sensor-${at % 4}`, time: new Date(timeMs).toISOString(), data };
          });
          if (events.length > 0) await stage.web.app.publish(topic, events);
        }
        await stage.wait(MINUTE_MS);
        const { findings, notices = [] } = await stage.web.app.status();
        assert.equal([findings, notices], [[], []]);
      }
      for (const { topic } of ORDINARY_TOPICS)
        for (const form of ['rc', 'defined']) {
          const { handled, discarded } = await stage.web.app.statusOf(`${form}-${topic}`);
          assert.equal([topic, handled > 0, discarded?.late ?? 0], [topic, true, 0]);
        }
      assert.equal(await stage.pageCodes(), []);
      return stage.scrapes;
    });
    assert.not.match(scrapes.join(), 'threadkeeper_finding');
    // Some rules wait for 15 minutes. The app is at rest, so its last scrape stands for that time.
    const all = [...scrapes, ...Array((20 * MINUTE_MS) / SCRAPE_MS).fill(scrapes.at(-1))];
    assertAlerts(all, [{ at: all.length - 1, query: 'count_over_time(ALERTS{alertstate="firing"}[2h])', alerts: [] }]);
    assertIncidents([all], { causes: {} });
  },
);

t.run();
