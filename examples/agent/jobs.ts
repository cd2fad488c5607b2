/** Background work: a document with a job for each section, and a question that each tenant asks on a schedule. */

import { Cron } from 'croner';
import { defineHandler, defineTopic } from 'threadkeeper/plugin';
import { defineJob, defineWorkflow } from 'threadkeeper/workflow';
import { z } from 'zod';
import { chats } from './chat.ts';
import { ask } from './model.ts';

const Schedule = z.object({ cron: z.string(), timezone: z.string(), question: z.string().max(10_000) });
export const schedules = defineTopic('schedules', Schedule.nullable());

export const document = defineWorkflow({
  name: 'document',
  input: z.array(z.string()),
  run: ({ data: texts }, { map, child }) => map(texts, (text, n) => child(`section ${n}`, section, text)),
});

export const section = defineJob({
  name: 'section',
  input: z.string(),
  limiter: 'model',
  retry: { attempts: 2 },
  run: async ({ data }, context) => (await ask(context, [{ role: 'user', content: `Summarize: ${data}` }])).text,
});

export const schedule = defineHandler({
  name: 'schedule',
  topic: schedules,
  state: Schedule,
  create(_options, { clock }) {
    function timersOf(wanted?: z.infer<typeof Schedule> | null) {
      const cron = wanted && new Cron(wanted.cron, { timezone: wanted.timezone, fixedTimeRule: 'no-wildcard' });
      const next = cron?.nextRun(new Date(clock.now()));
      return { ask: next ? { at: next } : null };
    }
    return {
      handle: ({ data }) => ({ state: data, timers: timersOf(data) }),
      onTimer({ key }, { state }) {
        const event = { type: 'asked', partitionkey: key, data: { id: `${clock.now()}`, question: state?.question } };
        return { events: [{ topic: chats, event }], timers: timersOf(state) };
      },
    };
  },
});
