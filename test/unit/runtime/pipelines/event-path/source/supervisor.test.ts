/** When a generator starts again, what a stop does with its last events, and what it may acknowledge. */

import { once } from 'node:events';
import { of } from 'rxjs';
import { defineGenerator, NonRetryableError, UnavailableError } from 'threadkeeper/plugin';
import { SYSTEM_SEAMS } from '../../../../../../runtime/events/shared/seams.ts';
import { lintPipelines } from '../../../../../../runtime/pipelines/base/config/lint.ts';
import { closeGenerators, configWith, event, runGenerator, stored } from '../../../../../support/generator-rig.ts';
import { SmallBroker } from '../../../../../support/small-broker.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('pipelines/generator supervisor');
t.after.each(closeGenerators);

const name = 'source';
const DOWN = new UnavailableError('the broker is down');
const WITH_CHECKPOINT = { events: [event(1)], checkpoint: 1 };

for (const [title, traits, yielded, error, expected] of [
  ['an outage before any event', {}, [], DOWN, 'failing'],
  ['an outage after a checkpoint', {}, WITH_CHECKPOINT, DOWN, 'failing'],
  ['an outage with acknowledges', { acknowledges: true }, event(1), DOWN, 'failing'],
  ['an outage after events without a checkpoint', {}, event(1), DOWN, 'failed'],
  ['another error', {}, WITH_CHECKPOINT, new Error('a bug'), 'failed'],
  ['another error with restart', { restart: true }, event(1), new Error('a bug'), 'failing'],
  ['a NonRetryableError with restart', { restart: true }, [], new NonRetryableError('no access'), 'failed'],
] as const) {
  t(`${title} leaves a generator ${expected}`, async () => {
    let starts = 0;
    async function* generate() {
      starts += 1;
      yield yielded;
      throw error;
    }
    const { clock, status, warnings } = await runGenerator(defineGenerator({ name, ...traits, generate }));
    assert.is(status().generator, expected);
    for (const text of [status().generatorProblem, warnings[0]]) assert.match(String(text), error.message);
    await clock.advance(1000);
    assert.is(starts, expected === 'failing' ? 2 : 1);
  });
}

t('the wait doubles from 1 s to 30 s with one warning, and begins anew after an event', async () => {
  const seconds: number[] = [];
  const generator = defineGenerator({
    name,
    async *generate(_options, { clock }) {
      if (seconds.push(clock.elapsedMs() / 1000) === 8) yield WITH_CHECKPOINT;
      throw seconds.length === 9 ? new UnavailableError(DOWN.message, { retryAfterMs: 7000 }) : DOWN;
    },
  });
  const { clock, warnings, pipelines } = await runGenerator(generator);
  await clock.advance(100_000);
  assert.equal(seconds, [0, 1, 3, 7, 15, 31, 61, 91, 92, 99]);
  assert.is(warnings.length, 2);
  assert.is(await pipelines.stop(), true, 'a stop ends the wait');
});

for (const [readAhead, overflow, propagator] of [
  [true, 'wait', {}],
  [false, 'fail', {}],
  [true, 'fail', { propagator: 'memory' }],
] as const) {
  t(`a restart has a new signal, and the checkpoint after the buffer (${readAhead}, ${overflow})`, async () => {
    const starts: { readonly checkpoint: unknown; readonly signal: AbortSignal }[] = [];
    const generator = defineGenerator({
      name,
      readAhead,
      async *generate(_options, context) {
        if (starts.push(context) > 1) return void (await once(context.signal, 'abort'));
        for (const checkpoint of [1, 2, 3]) yield { events: [event(checkpoint)], checkpoint };
        throw DOWN;
      },
    });
    const { clock, status } = await runGenerator(generator, { overflow, ...propagator });
    await clock.advance(2000);
    assert.equal(
      starts.map(({ checkpoint, signal }) => `${checkpoint} ${signal.aborted}`),
      ['null true', '3 false'],
    );
    assert.equal([status().generated, status().generator], [3, 'running']);
  });
}

t('a generate that rejects fails the start, unless a restart follows', async () => {
  const rejecting = (error: Error) => defineGenerator({ name, generate: () => Promise.reject(error) });
  await assert.rejects(runGenerator(rejecting(new Error('a typo'))), /failed in generator source: a typo/);
  assert.is((await runGenerator(rejecting(DOWN))).status().generator, 'failing');
});

for (const [title, traits, last, isStored, isWarned] of [
  ['plain events', {}, event(1), true, true],
  ['events that are read ahead', { readAhead: true }, event(1), true, true],
  ['a checkpoint', {}, WITH_CHECKPOINT, false, false],
  ['a checkpoint that is acknowledged', { acknowledges: true }, WITH_CHECKPOINT, true, false],
] as const) {
  t(
    `a stop ${isStored ? 'stores' : 'drops'} a last yield of ${title}, also in a pause, and never a second`,
    async () => {
      for (const isPaused of [false, true]) {
        let returned = 0;
        const generator = defineGenerator({
          name,
          ...traits,
          async *generate(_options, { signal }) {
            await once(signal, 'abort');
            for (; ; returned += 1) yield last;
          },
        });
        const { pipelines, warnings } = await runGenerator(generator, { handler: () => {} });
        if (isPaused) await pipelines.pause('p');
        assert.is(await pipelines.stop(), true);
        assert.equal([stored(), returned], isStored ? ['1', 1] : ['', 0]);
        assert.is(/1 events of its generator are not stored/.test(warnings.join()), isWarned);
      }
    },
  );
}

t('a stop leaves the checkpoint of a paused pipeline where it is', async () => {
  const generator = defineGenerator({
    name,
    async *generate(_options, { clock, signal }) {
      await clock.wait(10, signal);
      yield WITH_CHECKPOINT;
    },
  });
  const { pipelines, clock } = await runGenerator(generator);
  await pipelines.pause('p');
  await clock.advance(10);
  assert.equal([await pipelines.stop(), stored()], [true, '']);
});

t('a stop in a pause is clean although the generator ignores its signal', async () => {
  async function* generate() {
    yield await new Promise<never>(() => {});
  }
  const handler = { use: () => {}, stopTimeoutMs: 50 };
  const { pipelines, warnings } = await runGenerator(defineGenerator({ name, generate }), { handler });
  await pipelines.pause('p');
  assert.is(await pipelines.stop(), true);
  assert.match(warnings.join(), 'its generator did not finish within 50 ms');
});

/** Yields at the abort, and then hangs. */
const lingering = defineGenerator({
  name,
  async *generate(_options, { signal }) {
    await once(signal, 'abort');
    yield event(1);
    await new Promise(() => {});
  },
});

t('a generator that does not end after its last yield gets a warning, and the stop is clean', async () => {
  const { pipelines, warnings } = await runGenerator(lingering);
  assert.equal([await pipelines.stop(), stored()], [true, '1']);
  assert.match(warnings.join(), 'has not ended 1000 ms after its last yield');
});

t('a generator that has lost its election stores nothing more, and the log says so', async () => {
  const sharing = { process: 'one', machine: 'here', neighbours: { ownId: 'one', onGone: () => () => {} } };
  const { pipelines, clock, warnings } = await runGenerator(lingering, {}, { sharing });
  const lost = new AbortController();
  const check = { type: 'check', path: '/', version: -1 } as const;
  await pipelines.lifecycle.lend('p', { signal: lost.signal, isValid: true, standbySince: 0, check });
  await clock.advance(0);
  lost.abort(new Error('the session is in doubt'));
  await pipelines.lifecycle.withdraw('p');
  assert.is(stored(), '');
  assert.match(warnings.join(), 'not stored: the session is in doubt');
});

t('with acknowledges, a yield returns only once the backup has its events', async () => {
  let [isBackedUp, isAcknowledged] = [false, false];
  async function* generate() {
    yield event(1);
    isAcknowledged = true;
  }
  const untilBackedUp = () => (isBackedUp ? Promise.resolve() : Promise.reject(new Error('no bucket')));
  const generator = defineGenerator({ name, acknowledges: true, generate });
  const { clock, status } = await runGenerator(generator, {}, { untilBackedUp });
  await clock.advance(5000);
  assert.equal([stored(), isAcknowledged, status().generator], ['1', false, 'degraded']);
  isBackedUp = true;
  await clock.advance(1000);
  assert.ok(isAcknowledged);
});

t('an invalid event is acknowledged, and the start warns if its dead letter will have no topic', async () => {
  async function* generate() {
    yield { type: '' };
  }
  const generator = defineGenerator({ name, acknowledges: true, generate });
  const durable = await runGenerator(generator);
  assert.equal([durable.status().generator, durable.status().deadLetters], ['ended', 1]);
  const use = new SmallBroker().plugin('unavailable', { guarantee: 'at-most-once' });
  const { status, warnings } = await runGenerator(generator, { propagator: { use } });
  assert.equal([status().generator, status().deadLetters], ['ended', 1]);
  assert.match(warnings.join(), 'whose dead letters a restart loses');
  assert.not.match(durable.warnings.join(), 'a restart loses');
  assert.match(warnings.join(), 'acknowledges events that topic t may lose');
});

async function* one() {
  yield event(1);
}

for (const [title, definition, settings, message] of [
  ['a topic in memory', {}, { propagator: 'memory' }, /expected log or kafka/],
  ['a policy that drops', {}, { overflow: 'drop-oldest' }, /expected wait/],
  ['readAhead', { readAhead: true }, {}, /expected an async generator without readAhead/],
  ['an observable', { generate: () => of(event(1)), restart: true }, {}, /expected an async generator/],
] as const) {
  t(`a start and a lint refuse acknowledges with ${title}`, async () => {
    const generator = defineGenerator({ name, acknowledges: true, generate: one, ...definition });
    await assert.rejects(runGenerator(generator, settings), message);
    const { config, directory } = await configWith(generator, settings);
    const findings = await lintPipelines({ config, directory, origin: 'test', seams: SYSTEM_SEAMS });
    assert.match(findings.find(({ level }) => level === 'error')?.message ?? '', message);
  });
}

t('a generator gets the warnings of the built-in ones by declaring its flow', async () => {
  const flow = () => ({ listens: { host: '127.0.0.1', port: 2181 }, keyedBy: null, repeats: 'it sends all again' });
  const generator = defineGenerator({ name, flow, generate: one });
  assert.match((await runGenerator(generator)).warnings.join(), 'it sends all again');
  const { config, directory } = await configWith(generator, {
    propagator: { use: 'log', options: { partitions: 2 } },
    operators: [{ use: 'dedupe', options: { by: ['data.user'] } }],
    handler: 'log',
  });
  const findings = await lintPipelines({ config, directory, origin: 'test', seams: SYSTEM_SEAMS });
  assert.equal(
    findings.map(({ code }) => code),
    ['not-partitioned', 'taken-port'],
    JSON.stringify(findings),
  );
});

t('the engine of a definition is checked', async () => {
  assert.equal((await runGenerator(defineGenerator({ name, engine: '*', generate: one }))).warnings, []);
  await assert.rejects(
    runGenerator(defineGenerator({ name, engine: '^99', generate: one })),
    /needs threadkeeper \^99/,
  );
});

t.run();
