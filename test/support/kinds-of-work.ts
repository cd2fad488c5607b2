/** The same work as a handler, a job and a workflow. Threads load this file too. */

import { resourceLimits, threadId } from 'node:worker_threads';
import { defineHandler, NonRetryableError, type StandardSchema } from 'threadkeeper/plugin';
import { defineJob, defineWorkflow } from 'threadkeeper/workflow';

export type Work = (call: {
  data: unknown;
  attempt: number;
  signal: AbortSignal;
  options: unknown;
}) => Promise<unknown>;

/** All kinds refuse an event with the data `invalid`. */
export const SCHEMA: StandardSchema = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => (value === 'invalid' ? { issues: [{ message: 'invalid' }] } : { value }),
  },
};

export const KINDS = {
  // Only runs have an `input`.
  handler: ({ input: _, ...settings }: Readonly<Record<string, unknown>>, work: Work) =>
    defineHandler({
      name: 'handler',
      ...settings,
      create: (options) => ({
        async handle({ data }, { attempt, signal }) {
          if (data === 'invalid') throw new NonRetryableError('invalid');
          return { reply: await work({ data, attempt, signal, options }) };
        },
      }),
    }),
  batches: (settings: object, work: Work) =>
    defineHandler({
      name: 'handler',
      ...settings,
      create: (options) => ({
        async handleBatch({ length }) {
          await work({ data: `a batch of ${length}`, attempt: 1, signal: new AbortController().signal, options });
        },
      }),
    }),
  job: (settings: object, work: Work) =>
    defineJob({
      name: 'job',
      input: SCHEMA,
      ...settings,
      run: ({ data }, { attempt, signal, options }) => work({ data, attempt, signal, options }),
    }),
  workflow: (settings: object, work: Work) =>
    defineWorkflow({
      name: 'workflow',
      version: 1,
      input: SCHEMA,
      ...settings,
      run: ({ data }, { step, options }) =>
        step('work', ({ attempt, signal }) => work({ data, attempt, signal, options })),
    }),
};

/** On a worker thread, the first attempt fails. */
const tellThread: Work = async ({ attempt }) => {
  if (threadId !== 0 && attempt === 1) throw new Error('cold');
  return { threadId, heapMiB: resourceLimits.maxOldGenerationSizeMb };
};

const ON_MAIN_THREAD = { file: import.meta.url, threads: 0, retry: { attempts: 1, delayMs: 1 } };
export const handler = KINDS.handler(ON_MAIN_THREAD, tellThread);
export const job = KINDS.job(ON_MAIN_THREAD, tellThread);
export const workflow = KINDS.workflow(ON_MAIN_THREAD, tellThread);
