/**
 * The handlers of the tasks' soak. Each job of `keyed-jobs` starts one task, which works, waits for its abort, or asks another key.
 *
 * Starts and outcomes go to the topic `journal`, with their commits. Calls of `runTask` go to the file `calls`, whatever is committed.
 */

import { randomUUID } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import {
  defineHandler,
  definePlugin,
  fields,
  NonRetryableError,
  type Task,
  type TaskContext,
  type TaskSetting,
} from 'threadkeeper/plugin';
import { dieIfAsked, type Job } from './keyed-work.ts';

const KINDS = ['works', 'replaces', 'asks', 'fails once', 'endless', 'replaces', 'asks in vain', 'times out'] as const;
const PARTS = 3;
const PART_MS = 60;

export interface Start {
  readonly n: number;
  /** Differs for each call of `handle`, of which only one is committed. */
  readonly nonce: string;
}

/** The data of an event of the journal. */
export interface Step extends Start {
  /** `started`, `audited`, `done`, or an error's code. */
  readonly what: string;
  /** The call that has returned, or the nonce that the other key has replied. */
  readonly result?: string | undefined;
}

/** A line of `calls`. */
export interface CallLine extends Start {
  /** `late`: it has returned after its timeout. `aborted`: after any other abort. */
  readonly what: 'begun' | 'returned' | 'late' | 'aborted';
  readonly call: string;
  readonly pid: number;
}

export function kindOf(n: number): (typeof KINDS)[number] {
  return KINDS[n % KINDS.length] ?? 'works';
}

function settingOf(data: Start): TaskSetting<Start> {
  const kind = kindOf(data.n);
  if (kind === 'times out') return { data, timeoutMs: PART_MS, retry: { attempts: 2 } };
  const event = { type: kind, partitionkey: `child${data.n % 7}`, data: data.nonce };
  return kind.startsWith('asks') ? { data, request: { topic: 'asked', event } } : { data };
}

async function perform(n: number, { signal, attempt, resumed, write, checkpoint }: TaskContext): Promise<void> {
  if (kindOf(n) === 'endless' || kindOf(n) === 'times out') {
    await delay(3_600_000, undefined, { signal }).catch(() => {});
    // Longer than the backoff, so the next attempt has to wait.
    return await delay(PART_MS);
  }
  for (let part = Number(resumed ?? 0); part < PARTS; part += 1) {
    write(part);
    await delay(PART_MS);
    if (kindOf(n) === 'fails once' && attempt === 1 && part === 1) throw new Error('it fails once');
    if (part === 0) await checkpoint(1);
  }
}

function journal(step: Step, { key, partition }: { readonly key: string | null; readonly partition: number }) {
  const sum = (value: number) => ({ by: 'sum', value }) as const;
  const progress = step.what === 'started' ? { jobs: sum(1), pending: sum(1) } : { pending: sum(-1) };
  return {
    events: [{ topic: 'journal', event: { type: 'step', partitionkey: key ?? '', data: step } }],
    znodes: [{ type: 'combine', path: `/progress/${partition}`, fields: progress } as const],
  };
}

const work = defineHandler({
  name: 'task-work',
  tasks: true,
  entries: true,
  labels: true,
  concurrency: 16,
  create(_, { directory }) {
    setInterval(() => dieIfAsked(directory), PART_MS).unref();
    return {
      handle({ data }, handling) {
        const start = { n: (data as Job).n, nonce: randomUUID() };
        const { n, nonce } = start;
        if (n === 0) return { events: journal({ ...start, what: 'audited' }, handling).events };
        const name = kindOf(n) === 'replaces' ? 'shared' : `own${n}`;
        return {
          ...journal({ ...start, what: 'started' }, handling),
          tasks: { [name]: settingOf(start) },
          timers: { [name]: kindOf(n) === 'endless' ? { afterMs: n % 1000 } : null },
          entries: { [`open/${n}`]: nonce },
          labels: { last: 'started' },
        };
      },
      onTimer: ({ name }) => ({ tasks: { [name]: null } }),
      async runTask({ data }: Task<Start>, context) {
        const [call, { signal }] = [randomUUID(), context];
        const note = (what: CallLine['what']): void =>
          appendFileSync(join(directory, 'calls'), `\n${JSON.stringify({ ...data, what, call, pid: process.pid })}`);
        note('begun');
        await perform(data.n, context);
        if (signal.aborted) note(signal.reason?.name === 'TimeoutError' ? 'late' : 'aborted');
        else note('returned');
        return call;
      },
      async onTask({ data, result, error }, handling) {
        const what = error ? String(error.code ?? error.message) : 'done';
        const found = await handling.entries.get(`open/${data.n}`);
        return {
          ...journal({ ...data, what, result }, handling),
          entries: { [`open/${data.n}`]: null, [`ended/${data.n}`]: `${what} ${found}` },
          labels: { last: what },
        };
      },
    };
  },
});

const child = defineHandler({
  name: 'task-child',
  state: true,
  create: () => ({
    handle({ type, data }, { replyLater }) {
      if (type === 'asks in vain') throw new NonRetryableError('it refuses');
      return { timers: { [String(data)]: { afterMs: PARTS * PART_MS, data: replyLater() } } };
    },
    onTimer: ({ name, data }) => ({ replies: [{ to: String(data), reply: name }] }),
  }),
});

export default definePlugin({
  name: 'task-work',
  options: fields({}),
  apply(host) {
    work.apply(host);
    child.apply(host);
  },
});
