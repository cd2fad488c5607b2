/** An app whose runs count their events, each with a step that waits. `GrowingFleet` forks it, and calls its methods. */

import { appendFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { defineApp } from 'threadkeeper';
import { defineWorkflow } from 'threadkeeper/workflow';
import { unchecked } from '../support/unchecked.ts';

/** The data of a run's events. */
export interface Tick {
  readonly number: number;
  readonly stepMs: number;
  readonly isLast: boolean;
}

const count = defineWorkflow({
  name: 'count',
  version: 1,
  async run(first, { key, step, waitFor }) {
    const numbers: number[] = [];
    for (let { data } = first; ; { data } = await waitFor('tick')) {
      const { number, stepMs, isLast } = unchecked<Tick>(data);
      await step(`work ${number}`, async ({ signal }) => {
        appendFileSync('steps', `${key} ${number}\n`);
        await pause(stepMs, null, { signal });
      });
      numbers.push(number);
      if (isLast) return numbers;
    }
  },
});

const app = defineApp({ handlers: [count] });

async function call(method: string, args: readonly unknown[]): Promise<unknown> {
  if (method !== 'states') return await Reflect.apply(Reflect.get(app, method), app, args);
  const states: unknown[] = [];
  for await (const one of app.states('count')) states.push(one);
  return states;
}

process.on('message', (message) => {
  const { id, method, args } = unchecked<{ id: number; method: string; args: unknown[] }>(message);
  call(method, args).then(
    (value) => process.send?.({ id, value }),
    (error: unknown) => process.send?.({ id, error: String(error) }),
  );
});
process.on('disconnect', () => process.exit());
