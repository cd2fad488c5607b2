/** A chat keeps its turns as entries, under the key `tenant/chat`. A run of the agent answers one, as `tenant/chat/turn`. */

import type { ModelMessage, ToolResultPart } from 'ai';
import { defineHandler, defineTopic, NonRetryableError } from 'threadkeeper/plugin';
import { defineWorkflow } from 'threadkeeper/workflow';
import { z } from 'zod';
import { ask, MODEL_STEP } from './model.ts';
import { priorityOf, runTool, tools } from './stand-ins.ts';

const Details = z.object({ question: z.string().max(10_000), approval: z.unknown(), answer: z.string() });
const Turn = Details.partial().extend({ id: z.string() });
export type Turn = z.infer<typeof Turn> & { ended?: string };

export const chats = defineTopic('chats', Turn);
const questions = defineTopic('questions', z.object({ chat: z.string(), id: z.string(), turns: z.array(Turn) }));
const Decision = z.object({ isApproved: z.boolean() });

export const chat = defineHandler({
  name: 'chat',
  topic: chats,
  tasks: true,
  entries: true,
  concurrency: 100,
  create: () => ({
    async handle({ type, data }, { key, entries }) {
      const { id } = data;
      const turn = await entries.get<Turn>(id);
      if (type === 'updated') return { entries: { [id]: { question: turn?.question, ...data } } };
      if (turn) return {}; // the client has sent its question again
      const recent = await entries.list<Turn>({ reverse: true, limit: 10 });
      const input = { chat: key, id, turns: [...recent.map(({ value }) => value).reverse(), data] };
      const event = { type, partitionkey: `${key}/${id}`, priority: priorityOf(key), data: input };
      return { entries: { [id]: data }, tasks: { [id]: { request: { topic: questions, event } } } };
    },
    onTask: async ({ name, error }, { entries }) =>
      error && { entries: { [name]: { ...(await entries.get<Turn>(name)), ended: error.code } } },
  }),
});

export const agent = defineWorkflow({
  name: 'agent',
  topic: questions,
  startOn: 'asked',
  async run({ data: { chat, id, turns } }, { step, sleep, waitFor, race, emit }) {
    const show = (turn: Turn) => emit('show', chats, { type: 'updated', partitionkey: chat, data: turn });
    const messages: ModelMessage[] = [];
    for (const { question, answer } of turns) {
      if (question) messages.push({ role: 'user', content: question });
      if (answer) messages.push({ role: 'assistant', content: answer });
    }
    for (let round = 1; round <= 20; round += 1) {
      const { text, calls } = await step(`model ${round}`, (context) => ask(context, messages, tools), MODEL_STEP);
      if (calls.length === 0) return show({ id, answer: text });
      messages.push({ role: 'assistant', content: [{ type: 'text', text }, ...calls] });
      for (const { toolCallId, toolName, input } of calls) {
        let isAllowed = true;
        if (toolName === 'refund') {
          show({ id, approval: { toolCallId, toolName, input } });
          const decided = () => waitFor('decide', { schema: Decision, match: { toolCallId } });
          const first = await race({ decided, late: () => sleep('a day', 86_400_000) });
          isAllowed = first.winner === 'decided' && first.value.data.isApproved;
          show({ id });
        }
        const value = isAllowed ? await step(toolName, (context) => runTool(toolName, input, context)) : 'Declined.';
        const result: ToolResultPart = { type: 'tool-result', toolCallId, toolName, output: { type: 'text', value } };
        messages.push({ role: 'tool', content: [result] });
      }
    }
    throw new NonRetryableError('the model has not answered in 20 rounds');
  },
});
