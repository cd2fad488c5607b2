/** `generatorChecks` passes a sound generator of each kind, and names the mistake of a faulty one. */

import { setTimeout as sleep } from 'node:timers/promises';
import { Subject } from 'rxjs';
import { defineGenerator } from '../../core/hooks/define.ts';
import { type CheckedGenerator, generatorChecks } from '../../runtime/app/testing.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/generator contract');

const eventsOf = (ids: readonly string[]) => ids.map((id) => ({ type: 'message', data: { id } }));

type Mistake = keyof typeof MISTAKES;

/** The check that finds each mistake, and what it says. */
const MISTAKES = {
  'acknowledges too early': ['crash', /20 of 20 messages have not arrived .* only after their yield/],
  'does not acknowledge at a stop': ['restart', /20 of 40 messages have arrived more than once/],
  'acknowledges what it has not read': ['full topic', /20 of 40 messages have not arrived/],
  'discards its unread messages at a stop': ['traffic', /messages have not arrived/],
  'does not restart': ['outage', /failed for good: .*the queue is down/],
  'ignores its signal': ['stop', /has not ended at a stop/],
} as const;

function queue(mistake?: Mistake): CheckedGenerator {
  const messages: string[] = [];
  let isUp = true;
  const connected = () => {
    if (!isUp) throw new Error('the queue is down');
    return messages;
  };
  const use = defineGenerator({
    name: 'queue',
    acknowledges: true,
    restart: mistake !== 'does not restart',
    async *generate(_options, { signal }) {
      while (!signal.aborted) {
        const batch = [...connected()];
        if (batch.length === 0) await sleep(10);
        else if (mistake === 'acknowledges too early') yield eventsOf(messages.splice(0));
        else {
          yield eventsOf(batch);
          if (mistake === 'does not acknowledge at a stop') signal.throwIfAborted();
          connected().splice(0, mistake === 'acknowledges what it has not read' ? Infinity : batch.length);
        }
      }
      if (mistake === 'discards its unread messages at a stop') messages.length = 0;
      if (mistake === 'ignores its signal') await new Promise(() => {});
    },
  });
  const broker = { stop: () => (isUp = false), start: () => (isUp = true) };
  return { use, broker, send: (ids) => messages.push(...ids) };
}

function table(): CheckedGenerator {
  const rows: string[] = [];
  const use = defineGenerator({
    name: 'table',
    async *generate(_options, { checkpoint, clock, signal }) {
      for (let next = Number(checkpoint); ; await clock.wait(10, signal)) {
        const events = eventsOf(rows.slice(next, next + 7));
        next += events.length;
        yield { events, checkpoint: next };
      }
    },
  });
  return { use, send: (ids) => rows.push(...ids) };
}

function feed(): CheckedGenerator {
  const pushed = new Subject<ReturnType<typeof eventsOf>>();
  const use = defineGenerator({ name: 'feed', generate: () => pushed });
  const send = (ids: readonly string[]) => {
    if (!pushed.observed) throw new Error('nobody listens');
    pushed.next(eventsOf(ids));
  };
  return { use, guarantee: 'at-most-once', send };
}

for (const source of [queue, table, feed]) {
  for (const { name, run } of generatorChecks(source())) t(`${source.name}: ${name}`, run);
}

for (const [mistake, [title, expected]] of Object.entries(MISTAKES)) {
  t(`a generator that ${mistake} fails the check "${title}"`, async () => {
    const checks = generatorChecks({ ...queue(mistake as Mistake), withinMs: 1000 });
    const check = checks.find(({ name }) => name.startsWith(title));
    assert.ok(check);
    assert.match(await check.run().then(() => 'passed', String), expected);
  });
}

t('a generator that hangs only if messages come during its stop fails the check "traffic"', async () => {
  const messages: string[] = [];
  const use = defineGenerator({
    name: 'draining',
    async *generate(_options, { signal }) {
      while (!signal.aborted) {
        yield eventsOf(messages.splice(0));
        await sleep(1);
      }
      messages.length = 0;
      await sleep(50);
      if (messages.length === 0) return;
      yield eventsOf(messages.splice(0));
      await new Promise(() => {});
    },
  });
  const checks = generatorChecks({ use, guarantee: 'at-most-once', send: (ids) => messages.push(...ids) });
  await checks.find(({ name }) => name.startsWith('stop'))?.run();
  const traffic = checks.find(({ name }) => name.startsWith('traffic'));
  assert.match(String(await traffic?.run().catch(String)), /has not ended at a stop/);
});

t.run();
