/** Background work: a document with a child run for each section, and a question that each tenant asks on a schedule. */

import { Cron } from 'croner';
import { defineHandler, defineTopic } from 'threadkeeper/plugin';
import { defineWorkflow } from 'threadkeeper/workflow';
import { z } from 'zod';
import { chats } from './chat.ts';
import { ask, MODEL_STEP } from './model.ts';
import { priorityOf } from './stand-ins.ts';

const Schedule = z.object({ cron: z.string(), timezone: z.string(), question: z.string().max(10_000) });
export const schedules = defineTopic('schedules', Schedule.nullable());
export const documents = defineTopic('documents', z.array(z.string()));
const sections = defineTopic('sections', z.string(), { reply: z.string() });

export const document = defineWorkflow({
  name: 'document',
  topic: documents,
  startOn: 'added',
  run: ({ data: texts }, { key, map, call }) =>
    map(texts, (data, n) =>
      call(`section ${n}`, sections, { type: 'added', partitionkey: `${key}/${n}`, priority: priorityOf(key), data }),
    ),
});

export const section = defineWorkflow({
  name: 'section',
  topic: sections,
  startOn: 'added',
  async run({ data }, { step }) {
    const content = `Summarize: ${data}`;
    return (await step('summarize', (context) => ask(context, [{ role: 'user', content }]), MODEL_STEP)).text;
  },
});

export const schedule = defineHandler({
  name: 'schedule',
  topic: schedules,
  state: Schedule,
  create(_options, { clock }) {
    function timersOf(wanted?: z.infer<typeof Schedule> | null) {
      const next = wanted && new Cron(wanted.cron, { timezone: wanted.timezone }).nextRun(new Date(clock.now()));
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
