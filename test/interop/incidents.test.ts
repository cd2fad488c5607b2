// timeout: 600s
/**
 * Each incident shows in every tool and raises an alert, and ordinary days raise none. The app runs on a simulated clock, and the real
 * promtool evaluates our rules on what was scraped. monitoring/install brings it.
 */

import { FINDING_KINDS, type FindingCode, type FindingKind } from '../../core/kit/findings/kinds.ts';
import { assert, suite } from '../support/suite.ts';
import { libraryOf } from '../world/contracts.ts';
import { APP_MODULE } from '../world/machine/contracts.ts';
import { assertAlerts, assertIncidents } from './incidents/alerts.ts';
import { type Code, MINUTE_MS, SCRAPE_MS, Stage } from './incidents/stage.ts';

const t = suite('interop/incidents');
const HOUR_MS = 60 * MINUTE_MS;
const ALERTS = { bad: 'ThreadkeeperUnhealthy', warn: 'ThreadkeeperNeedsAttention' };
/** We promise five minutes. */
const ALERT_WITHIN_MS = { bad: 2 * MINUTE_MS, warn: 3 * MINUTE_MS };

interface Incident extends Code {
  readonly finding: FindingCode;
  readonly says: RegExp;
  /** The subject of its alert in the short rules. Default: `mail`. Null: it has none, because the work makes progress. */
  readonly subject?: string | null;
  /** It runs beside the test. `isBroken` is true from now until the repair. */
  begin?(stage: Stage): unknown;
  repair?(stage: Stage): unknown;
}

function callPartner({ isBroken }: Stage): void {
  if (isBroken) throw new Error('the partner is down');
}

const INCIDENTS: Readonly<Record<string, Incident>> = {
  'an outage with the default retries': {
    finding: 'attempts-failing',
    says: /mail: \d+ attempts have failed in a row.*the partner is down.*mail: \d+ jobs have failed/s,
    job: (stage) => ({ run: () => callPartner(stage), onFailure() {} }),
    begin: (stage) => stage.add(12, 20_000),
    repair: (stage) => stage.jobs().retry({}),
  },
  'an outage with a long backoff, while new jobs arrive': {
    finding: 'attempts-failing',
    says: /mail: \d+ attempts have failed in a row.*the partner is down/,
    job: (stage) => ({ run: () => callPartner(stage), retry: { attempts: 12, delayMs: 10 * MINUTE_MS } }),
    begin: (stage) => stage.add(40, 5000),
  },
  'a poison job on a thread': {
    finding: 'runs-failed',
    subject: null,
    says: /mail: 1 job has failed.*thread/,
    job: (stage, thread) => ({
      file: APP_MODULE,
      threads: 1,
      run: ({ data }) => (stage.isBroken && data === 1 ? new Promise(() => thread.kill()) : undefined),
    }),
    begin: (stage) => stage.add(5),
    repair: (stage) => stage.jobs().retry({}),
  },
  'a job that blocks the main thread': {
    finding: 'main-thread-blocked',
    subject: 'the process',
    says: /the main thread has not responded for 30 seconds/,
    job: (stage, thread) => ({ run: () => stage.isBroken && thread.block(HOUR_MS) }),
    begin: (stage) => stage.jobs().start(null, { delayMs: 1000 }),
    repair(stage) {
      stage.worker.thread.kill();
      return stage.deploy();
    },
  },
  'a backlog of jobs that each block the main thread': {
    finding: 'backlog',
    subject: null,
    says: /mail: \d+ jobs have waited for up to \d+ minutes, and the backlog needs about \d+ minutes more/,
    job: (_, thread) => ({
      concurrency: 1,
      async run() {
        for (let page = 0; page < 20; page++) await thread.block(500).then(() => thread.sleep(5));
      },
    }),
    begin: (stage) => stage.add(160),
    repair: (stage) => stage.jobs().cancel({}),
  },
  'a dead worker, whose port the web process takes': {
    finding: 'no-worker',
    subject: 'the process',
    says: /no process runs the pipelines/,
    begin: (stage) => stage.worker.thread.kill(),
    repair: (stage) => stage.deploy(),
  },
  'a paused schedule': {
    finding: 'paused',
    says: /mail: it is paused, and 1 job has waited for \d+ minutes/,
    job: () => ({ schedule: '* * * * *' }),
    begin: (stage) => stage.jobs().pause(),
    repair: (stage) => stage.jobs().resume(),
  },
  'a scheduled job that hangs': {
    finding: 'schedule-held-up',
    says: /mail: job "schedule" has been running for \d+ minutes, so the next one .* cannot start/,
    job: (stage, thread) => ({
      schedule: '* * * * *',
      timeoutMs: HOUR_MS,
      run: (_, { signal }) => stage.isBroken && thread.sleep(HOUR_MS, signal),
    }),
    repair: (stage) => stage.jobs().cancel('schedule'),
  },
  'a job that no worker has': {
    finding: 'no-handler',
    subject: 'invoice',
    says: /work waits for invoice, which no worker has had yet/,
    begin: (stage) => stage.jobs('invoice').start(null),
    repair: (stage) => stage.deploy({ jobs: ['mail', 'invoice'] }),
  },
  'a failing generator': {
    finding: 'generator-failing',
    subject: 'prices',
    says: /prices: its generator is failing: .*the partner is down/,
    pipelines(stage, thread) {
      const generator = libraryOf(thread).plugin.defineGenerator({
        name: 'prices',
        restart: true,
        async *generate() {
          for (; ; await thread.sleep(10_000)) {
            callPartner(stage);
            yield { type: 'price' };
          }
        },
      });
      return [{ name: 'prices', topic: 'prices', generator: { use: generator }, handler: { use: () => {} } }];
    },
  },
};

const ORDINARY: Readonly<Record<string, Code & { happen(stage: Stage): unknown; readonly done: number }>> = {
  'an idle app': { done: 0, happen: (stage) => stage.wait(5 * MINUTE_MS) },
  'a burst that drains in a minute': {
    done: 120,
    job: (_, thread) => ({ concurrency: 2, run: () => thread.sleep(1000) }),
    happen: (stage) => stage.add(120).then(() => stage.wait(5 * MINUTE_MS)),
  },
  'a job that succeeds at its second attempt': {
    done: 1,
    job: () => ({ retry: { delayMs: 5 * MINUTE_MS }, run: (_, { attempt }) => assert.is(attempt, 2) }),
    happen: (stage) => stage.add(1).then(() => stage.wait(7 * MINUTE_MS)),
  },
  'a long job within its timeout, while others wait': {
    done: 3,
    job: (_, thread) => ({
      concurrency: 1,
      timeoutMs: HOUR_MS,
      run: ({ data }) => data === 0 && thread.sleep(8 * MINUTE_MS),
    }),
    happen: (stage) => stage.add(3, 1000).then(() => stage.wait(9 * MINUTE_MS)),
  },
  'a delay of a week': {
    done: 0,
    async happen(stage) {
      await stage.jobs().start(null, { delayMs: 7 * 24 * HOUR_MS });
      stage.operator.computer.aheadMs += 6 * 24 * HOUR_MS;
      await stage.wait(6 * MINUTE_MS);
    },
  },
  'an orderly deploy': {
    done: 10,
    happen: (stage) => Promise.all([stage.add(10, 6000), stage.deploy({ gapMs: 45_000 }), stage.wait(5 * MINUTE_MS)]),
  },
};

/** @returns the index of the first new scrape that fits */
async function untilScraped(stage: Stage, fits: (scrape: string) => boolean): Promise<number> {
  for (let at = stage.scrapes.length; ; at++) {
    while (stage.scrapes.length <= at) await stage.wait(1000);
    const scrape = stage.scrapes[at];
    if (scrape && fits(scrape)) return at;
  }
}

async function assertShown(stage: Stage, { finding: code, says }: Incident): Promise<void> {
  const { level, failsReadiness }: FindingKind = FINDING_KINDS[code];
  const isBlocked = code === 'main-thread-blocked';
  const [{ exitCode, output }, onPage] = await Promise.all([stage.command(), stage.pageCodes()]);
  assert.ok(says.test(output) && output.includes(`[${level}: ${code}]`), output);
  assert.equal([exitCode, onPage[0]], [isBlocked ? 1 : 0, code]);
  const probes = await Promise.all(
    ['/readyz', '/livez', '/livez?stuckMs=60000', '/livez?stuckMs=1m'].map((path) => stage.get(path)),
  );
  assert.equal(
    probes.map(({ status }) => status),
    [failsReadiness ? 503 : 200, 200, isBlocked ? 503 : 200, 400],
  );
  if (code !== 'no-worker')
    assert.ok(
      stage.scrapes.every((scrape) => scrape?.includes('work_waiting{pipeline="mail"')),
      'a series has a gap',
    );
  if (isBlocked) return assert.match(stage.scrapes.at(-1) ?? '', /^threadkeeper_report_age_seconds \d{3}/m);
  assert.equal(
    (await stage.web.app.status()).findings?.map((one) => one.code),
    onPage,
  );
  assert.is(stage.lines.filter((line) => line.includes(`finding ${code}: `)).length, level === 'bad' ? 1 : 0);
}

async function assertHealthy(stage: Stage): Promise<void> {
  assert.equal([(await stage.web.app.status()).findings, await stage.pageCodes()], [[], []]);
  assert.not.match((await stage.command()).output, 'findings:');
  assert.is((await stage.get('/readyz')).status, 200);
}

for (const [name, incident] of Object.entries(INCIDENTS))
  t(`${name} shows in every tool, and alerts until its repair`, async () => {
    const code = incident.finding;
    const { level } = FINDING_KINDS[code];
    const { scrapes, foundAt, shownAt, endedAt } = await Stage.play(incident, async (stage) => {
      const { worker, scrapes } = stage;
      stage.isBroken = true;
      void incident.begin?.(stage);
      const foundAt = await untilScraped(stage, (scrape) =>
        scrape.includes(`_finding{code="${code}",level="${level}"`),
      );
      await stage.wait(ALERT_WITHIN_MS[level] + SCRAPE_MS + 1000);
      await assertShown(stage, incident);
      const shownAt = scrapes.length - 1;

      stage.isBroken = false;
      await incident.repair?.(stage);
      const repairedAt = scrapes.length;
      const endedAt = await untilScraped(stage, (scrape) => !scrape.includes('threadkeeper_finding'));
      assert.ok((endedAt - repairedAt) * SCRAPE_MS <= MINUTE_MS, 'the finding outlasts the repair');
      await stage.wait(SCRAPE_MS);
      await assertHealthy(stage);
      if (level === 'bad' && stage.worker === worker)
        assert.match(stage.lines.join('\n'), new RegExp(`finding ${code} .*has ended`));
      return { scrapes, foundAt, shownAt, endedAt };
    });
    const firing = { query: `ALERTS{alertstate="firing",code="${code}"}`, alerts: [ALERTS[level]] };
    assertAlerts(scrapes, [
      { at: foundAt + ALERT_WITHIN_MS[level] / SCRAPE_MS, ...firing },
      { at: shownAt, ...firing },
      { at: endedAt, query: 'ALERTS{code!=""}', alerts: [] },
    ]);
    const { subject = 'mail' } = incident;
    const alertAt = foundAt + (3 * MINUTE_MS) / SCRAPE_MS;
    assertIncidents([scrapes], { causes: subject === null ? {} : { [subject]: code }, firing: [alertAt, alertAt] });
  });

for (const [name, situation] of Object.entries(ORDINARY))
  t(`${name} raises no alert`, async () => {
    const scrapes = await Stage.play(situation, async (stage) => {
      await situation.happen(stage);
      assert.is((await stage.jobs().counts()).done, situation.done);
      assert.not.match(stage.lines.join('\n'), /finding /);
      await assertHealthy(stage);
      return stage.scrapes;
    });
    // Some rules wait for 15 minutes. The app is at rest, so its last scrape stands for that time.
    const all = [...scrapes, ...Array((20 * MINUTE_MS) / SCRAPE_MS).fill(scrapes.at(-1))];
    assertAlerts(all, [{ at: all.length - 1, query: 'count_over_time(ALERTS{alertstate="firing"}[2h])', alerts: [] }]);
    assertIncidents([all], { causes: {} });
  });

t.run();
