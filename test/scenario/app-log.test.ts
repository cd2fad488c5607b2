/** The `log` in a context, on its way to an app's logger or function. */

import { type App, defineApp } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { NonRetryableError } from '../../core/events/results/failure.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { recentLines, recentLinesOf } from '../../runtime/kit/logger.ts';
import { moduleUrl } from '../../runtime/kit/own-files.ts';
import { eventually } from '../support/eventually.ts';
import mail from '../support/logging-job.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/app-log');
const config = { ensemble: { inMemory: true } };
let app: App;

class Logger {
  readonly lines: Record<string, unknown>[] = [];
  debug(fields: object, message: string): void {
    this.lines.push({ level: 'debug', message, ...fields });
  }
  info(fields: object, message: string): void {
    this.lines.push({ level: 'info', message, ...fields });
  }
  warn(fields: object, message: string): void {
    this.lines.push({ level: 'warn', message, ...fields });
  }
  error(fields: object, message: string): void {
    this.lines.push({ level: 'error', message, ...fields });
  }
}

async function sendMail(key: string): Promise<void> {
  await runsOf(app, mail).start(null, { key });
  await runsOf(app, mail).result(key);
}

t.after.each(() => app.close());

const PLACES = { main: mail, worker: moduleUrl('../support/logging-job.ts', import.meta.url) };
for (const [key, handler] of Object.entries(PLACES)) {
  t(`a logger gets the fields of a job on the ${key} thread, and the page gets none`, async () => {
    const log = new Logger();
    app = defineApp({ handlers: [handler], config, log });
    await sendMail(key);
    const [retried, debug, info, warn, error] = log.lines.filter((line) => line.key === key);
    const origin = { source: 'mail handler mail', pipeline: 'mail', key, attempt: 2 };
    assert.equal(debug, { level: 'debug', message: 'connecting', port: 25, ...origin });
    assert.equal(info, { level: 'info', message: 'sent', to: 'ada', _key: 'own', ...origin });
    assert.equal([warn?.level, warn?.ms, error?.level], ['warn', 7, 'error']);
    assert.ok(error?.err instanceof Error);
    const { name, code, token, stack } = propertiesOf(error.err);
    assert.equal([name, code, token], ['TypeError', 'EBOX', key === 'main' ? 'secret' : undefined]);
    assert.match(String(stack), 'logging-job');

    assert.match(String(retried?.message), 'is retried');
    assert.is(retried?.pipeline, 'mail');
    assert.is(propertiesOf(retried?.err).message, 'busy');
    assert.equal(
      recentLinesOf('mail', key).map(({ text }) => text),
      ['slow', 'bounced'],
    );
    assert.is(JSON.stringify([recentLines(), recentLinesOf('mail', key)]).includes('EBOX'), false);
  });
}

t('a function gets the fields as its fourth argument, and no debug lines', async () => {
  const calls: unknown[][] = [];
  app = defineApp({ handlers: [mail], config, log: (...call) => void calls.push(call) });
  await sendMail('k');
  const own = calls.filter((call) => call.length === 4);
  assert.equal(
    own.map(([level]) => level),
    ['info', 'warn', 'error'],
  );
  const fields = { pipeline: 'mail', key: 'k', attempt: 2, to: 'ada', _key: 'own' };
  assert.equal(own[0], ['info', '[mail handler mail] run "k": sent', undefined, fields]);
  assert.match(String(own[2]?.[2]), 'TypeError: no such box');
});

t('run, steps, undos, onFailure and tasks log with their pipeline, key and attempt', async () => {
  const trip = defineWorkflow({
    name: 'trip',
    version: 1,
    retry: { delayMs: 1 },
    async run(_event, context) {
      context.log.debug('run');
      await context.step(
        'book',
        ({ log, attempt }) => {
          if (attempt === 1) throw new Error('busy');
          log.debug('step');
          context.log.debug('outer');
        },
        { undo: (_result, { log }) => log.debug('undo') },
      );
      throw new NonRetryableError('sold out');
    },
    onFailure: (_error, _event, { log }) => log.debug('onFailure'),
  });
  const report = defineHandler({
    name: 'report',
    state: true,
    tasks: true,
    create: () => ({
      handle: () => ({ tasks: { render: {} } }),
      runTask: (_task, { log }) => log.debug('task'),
      onTask: () => {},
    }),
  });
  const log = new Logger();
  app = defineApp({ handlers: [trip, report], config, log });
  const seen = () =>
    log.lines
      .filter(({ key, level }) => key === 'k' && level === 'debug')
      .map((line) => `${line.pipeline} ${line.message} ${line.attempt}`);
  await app.publish('report', { type: 'asked', partitionkey: 'k' });
  await eventually(() => seen().length === 1);
  await runsOf(app, trip).start(null, { key: 'k' });
  await eventually(() => seen().includes('trip onFailure 1'));
  assert.equal(seen(), [
    'report task 1',
    'trip run 1',
    'trip step 2',
    'trip outer 2',
    'trip undo 1',
    'trip onFailure 1',
  ]);
});

t('an object that is no logger is refused at once', () => {
  assert.throws(() => defineApp({ log: { info() {} } as never }), /a logger with info, warn and error/);
});

t.run();
