/** Handlers that make the value of a sample, on whichever thread they run, and put it into the place that their event names. */

import { defineHandler, NonRetryableError } from '../../core/hooks/index.ts';
import { definePipeline, type From } from '../../plugins/streams/index.ts';
import { defineJob, defineWorkflow } from '../../plugins/workflow/index.ts';
import { make, type Sample } from './odd-values.ts';

const file = import.meta.url;
const retry = { attempts: 1 };
const madeOf = (data: unknown): unknown => make(data as Sample);

interface Outcome {
  readonly value?: unknown;
  readonly error?: string | undefined;
}

export const keyed = defineHandler({
  name: 'keyed',
  file,
  retry,
  state: true,
  entries: true,
  tasks: true,
  create: () => ({
    async handle({ type, data, partitionkey = '' }, { entries, replyLater }) {
      if (type === 'echo') return { reply: data };
      if (type === 'read entry') return { reply: await entries.get('a') };
      if (type === 'reply') return { reply: madeOf(data) };
      if (type === 'state') return { state: madeOf(data) };
      if (type === 'entry') return { entries: { a: madeOf(data) } };
      if (type === 'emit') return { events: [{ topic: 'out', event: { type, partitionkey, data: madeOf(data) } }] };
      if (type === 'timer') return { state: replyLater(), timers: { a: { afterMs: 0, data: madeOf(data) } } };
      const task = { data: type === 'task data' ? madeOf(data) : data, retry: { attempts: 2, delayMs: 0 } };
      return { state: replyLater(), tasks: { [type]: task } };
    },
    onTimer: ({ data }, { state }) => ({ replies: [{ to: String(state), reply: { value: data } }] }),
    async runTask({ name, data }, { checkpoint, resumed }) {
      if (name === 'task data') return data;
      if (name === 'task result') return madeOf(data);
      if (resumed !== undefined) return resumed;
      await checkpoint(madeOf(data));
      throw new Error('once more');
    },
    onTask({ result, error }, { state }) {
      const reply: Outcome = { value: result, error: error?.message };
      return { replies: [{ to: String(state), reply }] };
    },
  }),
});

export const job = defineJob({
  name: 'job',
  file,
  retry,
  run: ({ data, partitionkey }) => (partitionkey?.startsWith('job result') ? madeOf(data) : data),
});

export const flow = defineWorkflow({
  name: 'flow',
  file,
  async run({ data }, { key, step, emit, waitFor }) {
    if (key.startsWith('step result')) return await step('make', () => madeOf(data));
    if (key.startsWith('workflow result')) return madeOf(data);
    if (key.startsWith('send')) return (await waitFor('mail')).data;
    if (!key.startsWith('workflow emit')) throw new NonRetryableError(`no place is named ${key}`);
    return emit('emit', 'out', { type: 'emit', partitionkey: key, data: madeOf(data) });
  },
});

function build(from: From): void {
  const at = (place: string) => from('samples').filter((_, { key }) => key.startsWith(place));
  at('stream to').map(madeOf).to('out');
  at('stream keep').map(madeOf).keep({ name: 'keep' });
  at('stream scan')
    .scan<unknown>((_, sample) => madeOf(sample), null)
    .keep({ name: 'scan' });
  at('stream process')
    .process({ handle: (sample) => ({ state: madeOf(sample), emit: [madeOf(sample)] }) })
    .keep({ name: 'process' });
}

export const stream = definePipeline('stream', build, { threads: 1, file });
