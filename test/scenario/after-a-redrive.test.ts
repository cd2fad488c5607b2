import { setTimeout as pause } from 'node:timers/promises';
import { type App, defineApp } from 'threadkeeper';
import { defineHandler, NonRetryableError } from 'threadkeeper/plugin';
import { definePipeline, type PipelineDefinition } from 'threadkeeper/streams';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/after a redrive');

const DAY_MS = 86_400_000;
const COUNT = { hits: { by: 'count' } } as const;
let app: App;
let logged: string[] = [];

t.after.each(() => app.close());

/** Leaves the first of four days as a dead letter of the handler before the stream. Its redrive is slow. */
async function failFirstDay(stream: PipelineDefinition): Promise<void> {
  let isBroken = true;
  const copy = defineHandler({
    name: 'copy',
    flow: () => ({ outputs: [{ topic: 'hits', option: 'to', gets: 'some' }] }),
    create: () => ({
      async handle({ time, data }) {
        if (data === 1 && isBroken) throw new NonRetryableError('no');
        if (data === 1) await pause(100);
        return { events: [{ topic: 'hits', event: { type: 'hit', partitionkey: 'site', ...(time && { time }) } }] };
      },
    }),
  });
  const log = (_: string, text: string): void => void logged.push(text);
  app = defineApp({ handlers: [copy, stream], env: {}, log, config: { ensemble: { inMemory: true } } });
  const hitOn = (day: number) => ({ type: 'hit', partitionkey: 'site', time: `2024-01-0${day}T00:00:00Z`, data: day });
  await app.publish('copy', [1, 2, 3, 4].map(hitOn));
  await app.catchUp('copy');
  await app.catchUp('days');
  isBroken = false;
  logged = [];
}

t('catchUp waits for a redriven event, which a kept window counts without a warning', async () => {
  const days = definePipeline('days', (from) =>
    from('hits')
      .window({ days: {} })
      .aggregate(COUNT)
      .keep({ historyMs: 30 * DAY_MS }),
  );
  await failFirstDay(days);
  assert.is((await app.historyOf(days, 'site')).length, 2);
  await app.redrive('copy');
  assert.not.match(logged.join(), 'late');
  await app.catchUp('copy');
  await app.catchUp('days');
  assert.is((await app.historyOf(days, 'site')).length, 3);
});

t('a redrive warns of a window that writes to a topic', async () => {
  await failFirstDay(definePipeline('days', (from) => from('hits').window({ days: {} }).aggregate(COUNT).to('sums')));
  await app.redrive('copy');
  assert.match(logged.join(), 'pipeline days sets a redriven event aside as late');
});

t.run();
