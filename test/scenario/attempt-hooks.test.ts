/** What the hooks `attempting`, `attempted` and `problem` and the metrics say of each kind of work, on both kinds of thread (E420). */

import type { AttemptInfo, EndedAttempt, KeyProblem, Plugin } from '../../core/hooks/index.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { runsOf } from '../../plugins/workflow/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { parsePrometheusText } from '../support/prometheus-text.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { callGateway, GatewayError, mail, meter, order } from './attempt-hooks-work.ts';

for (const threads of [0, 1]) {
  const t = suite(`scenario/attempt hooks, with ${threads} threads`);
  const begun: AttemptInfo[] = [];
  const ended: EndedAttempt[] = [];
  const problems: KeyProblem[] = [];
  const watcher: Plugin = {
    name: 'watcher',
    apply({ hooks }) {
      hooks.attempting.tap((attempt) => void begun.push(attempt));
      hooks.attempted.tap((attempt) => void ended.push(attempt));
      hooks.problem.tap((problem) => void problems.push(problem));
    },
  };
  let runtime: Runtime;

  t.before(async () => {
    const pipelines = [mail, order, meter].map((use) => ({
      name: use.name,
      topic: use.name,
      handler: { use, threads },
    }));
    const ensemble = { replicas: 1, clientPort: 0, inMemory: true, metricsPort: 0 };
    runtime = await start({
      config: { ensemble, plugins: [watcher], propagator: 'log', topics: { clicks: {} }, pipelines },
      log: () => {},
    });
  });
  t.after(() => runtime.close());

  /** @returns the errors of the key's attempts */
  async function expectAttempts(key: string, expected: readonly string[]): Promise<unknown[]> {
    const ofKey = () => ended.filter((one) => one.key === key);
    await eventually(() => ofKey().length >= expected.length);
    assert.equal(
      ofKey().map(({ kind, name, attempt, outcome }) => `${kind} ${name} ${attempt} ${outcome}`),
      expected,
    );
    return ofKey().map(({ error }) => error);
  }

  function expectCopy(error: unknown): void {
    const { name, message, code, status, token, stack, cause } = propertiesOf(error);
    assert.equal([name, message, code, status, token], ['GatewayError', 'bad gateway', 'E_GATEWAY', 502, undefined]);
    assert.match(String(stack), /at callGateway/);
    assert.is(String(cause), 'RangeError: no route');
  }

  function expectThrown(error: unknown): void {
    if (threads === 0) assert.instance(error, GatewayError);
    else expectCopy(error);
  }

  async function expectProblem(key: string): Promise<void> {
    await eventually(() => problems.some((one) => one.key === key));
    expectCopy(problems.find((one) => one.key === key)?.error);
  }

  let firstScrape = '';

  t('the counters of failures begin at 0', async () => {
    const url = `http://127.0.0.1:${(await runtime.status()).replicas[0]?.metricsPort}/metrics`;
    await eventually(async () => {
      firstScrape = await (await fetch(url)).text();
      return firstScrape.includes('threadkeeper_pipeline_slots{');
    });
    for (const pipeline of ['mail', 'order'])
      assert.match(firstScrape, `threadkeeper_runs_ended_total{pipeline="${pipeline}",status="failed"} 0`);
  });

  t("a failed job's error keeps its name and stack everywhere", async () => {
    const mails = runsOf(runtime, mail);
    await mails.start('fail', { key: 'fail' });
    expectCopy(await mails.result('fail').catch((error) => error.cause));
    const errors = await expectAttempts('fail', ['job mail 1 retry', 'job mail 2 failed', 'onFailure mail 1 done']);
    errors.slice(0, 2).forEach(expectThrown);
    await expectProblem('fail');
  });

  t('a wait and a cancel are no errors', async () => {
    const mails = runsOf(runtime, mail);
    await mails.start('wait', { key: 'wait' });
    assert.equal(await expectAttempts('wait', ['job mail 1 wait', 'job mail 1 done']), [undefined, undefined]);
    await mails.start('hang', { key: 'hang' });
    await eventually(() => begun.some(({ key }) => key === 'hang'));
    await mails.cancel('hang');
    assert.equal(await expectAttempts('hang', ['job mail 1 aborted']), [undefined]);
    await assert.rejects(() => mails.result('hang'), /cancelled/);
  });

  t('a step or a throw that holds its run has failed', async () => {
    const paid = 'step pay: card 1 done';
    for (const key of ['outage', 'bug']) await runsOf(runtime, order).start(key, { key });
    expectThrown((await expectAttempts('outage', [paid, 'step ship 1 retry', 'step ship 2 failed'])).at(-1));
    expectThrown((await expectAttempts('bug', [paid, 'run order 1 failed'])).at(-1));
    await expectProblem('outage');
    await expectProblem('bug');
  });

  t('a run that fails reports its undo and its onFailure', async () => {
    await runsOf(runtime, order).start('gone', { key: 'gone' });
    await assert.rejects(() => runsOf(runtime, order).result('gone'), /sold out/);
    const steps = ['step pay: card 1 done', 'step ship 1 failed', 'run order 1 failed'];
    const [, error] = await expectAttempts('gone', [...steps, 'undo pay: card 1 done', 'onFailure order 1 done']);
    assert.is(propertiesOf(error).code, undefined);
  });

  t("a handler's events, timers and tasks are attempts", async () => {
    await runtime.publish(
      'meter',
      ['good', 'bad'].map((type) => ({ type, partitionkey: type })),
    );
    const chain = ['event good 1 done', 'timer soon 1 done', 'task read 1 failed', 'event threadkeeper.task 1 done'];
    assert.is(propertiesOf((await expectAttempts('good', chain))[2]).name, 'TimeoutError');
    expectThrown((await expectAttempts('bad', ['event bad 1 retry', 'event bad 2 failed', 'onFailure bad 1 done']))[1]);
  });

  t('a call whose result is refused has failed, and so has an onFailure that throws', async () => {
    await runtime.publish('meter', { type: 'astray', partitionkey: 'astray' });
    const [error] = await expectAttempts('astray', [
      'event astray 1 retry',
      'event astray 2 failed',
      'onFailure astray 1 failed',
    ]);
    assert.match(String(error), /nowhere/);
  });

  if (threads > 0) {
    t('a call that ends its thread has failed', async () => {
      await runtime.publish('meter', { type: 'exit', partitionkey: 'exit' });
      await expectAttempts('exit', ['event exit 1 retry', 'event exit 2 failed', 'onFailure exit 1 failed']);
    });
  }

  t("a consumer's work is an attempt of its group", async () => {
    await runtime.publish(
      'clicks',
      ['good', 'bad'].map((type) => ({ type, partitionkey: 'clicker' })),
    );
    const consuming = runtime.consume(
      'clicks',
      { group: 'stats', from: 'start' },
      ({ type }) => type === 'bad' && callGateway(),
    );
    await assert.rejects(() => consuming.forEach(() => {}), GatewayError);
    const [, error] = await expectAttempts('clicker', ['consume clicks 1 done', 'consume clicks 1 failed']);
    assert.instance(error, GatewayError);
    assert.is(ended.at(-1)?.pipeline, 'stats');
  });

  t('each attempt has begun and ended once, and the metrics agree', async () => {
    assert.equal([...new Set(begun.map(({ id }) => id))].sort(), ended.map(({ id }) => id).sort());
    const url = `http://127.0.0.1:${(await runtime.status()).replicas[0]?.metricsPort}/metrics`;
    let text = '';
    // A busy main thread may miss its time to report.
    await eventually(async () => {
      text = await (await fetch(url)).text();
      return text.includes('kind="consume",outcome="failed"} 1');
    });
    const counted = (name: string) =>
      Object.fromEntries(
        [...(parsePrometheusText(text).get(name)?.samples ?? [])]
          .filter(([, value]) => value > 0)
          .map(([id, value]) => [id.slice(name.length), value]),
      );
    const expected: Record<string, number> = {};
    for (const { pipeline, kind, outcome } of ended) {
      const labels = `{pipeline="${pipeline}",kind="${kind}",outcome="${outcome}"}`;
      expected[labels] = (expected[labels] ?? 0) + 1;
      if (kind !== 'consume') assert.match(firstScrape, `threadkeeper_attempts_total${labels} 0`);
    }
    assert.equal(counted('threadkeeper_attempts_total'), expected);
    assert.equal(counted('threadkeeper_runs_ended_total'), {
      '{pipeline="mail",status="done"}': 1,
      '{pipeline="mail",status="failed"}': 1,
      '{pipeline="mail",status="cancelled"}': 1,
      '{pipeline="order",status="failed"}': 1,
    });
    assert.is(counted('threadkeeper_attempt_duration_seconds')['_count{pipeline="mail",kind="job"}'], 5);
    assert.is(counted('threadkeeper_attempt_wait_seconds')['_count{pipeline="mail",kind="job"}'], 3);
  });

  t.run();
}
