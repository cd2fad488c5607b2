/** Does what each event's type says, for the test that handlers behave alike on the main thread and on the pool. */

import { setTimeout } from 'node:timers/promises';
import { defineHandler, type HandlerDefinition } from '../../../core/hooks/define.ts';

const EMITTED = { topic: 'in', event: { type: 'good' } };
const RESULTS: Readonly<Record<string, () => unknown>> = {
  good: () => ({ state: { n: 1 } }),
  promise: () => ({ state: { n: Promise.resolve(2) } }),
  date: () => ({ state: { at: new Date('never') } }),
  function: () => ({ state: () => 2 }),
  method: () => ({ state: { n: 3, save() {} } }),
  string: () => 'sent',
  number: () => 200,
  list: () => [1],
  bare: () => [EMITTED],
  singular: () => ({ event: EMITTED }),
  misspelt: () => ({ state: { n: 2 }, evnets: [EMITTED] }),
  emit: () => ({ emit: [EMITTED] }),
  row: () => ({ event: 'login', entities: [EMITTED], rows: [EMITTED] }),
  timers: () => ({ timers: { soon: { afterMs: 1 } } }),
};

export const contract: HandlerDefinition<undefined, unknown> = {
  name: 'contract',
  create: (_, { log }) => {
    let closing = 'in order';
    return {
      async handle({ type, data }, { attempt, signal }) {
        const order = (data ?? {}) as { lines: [{ cents: number }] };
        log.info(`${type} ${attempt} ${order.lines?.[0].cents ?? ''}`.trim());
        if (type === 'change') order.lines[0].cents *= 100;
        if (type === 'change') throw new Error('the bank is busy');
        if (type === 'hang') await setTimeout(60_000, undefined, { signal });
        if (type === 'break close') closing = 'broken';
        return RESULTS[type]?.() as undefined;
      },
      async close() {
        await setTimeout(1);
        log.info(`closed ${closing}`);
        if (closing === 'broken') throw new Error('the socket is gone');
      },
    };
  },
};

export default defineHandler({ ...contract, state: true });
