/** Each call of a handle, with what it must return wherever you make it. */

import { firstValueFrom, lastValueFrom, toArray } from 'rxjs';
import { defineJob, defineWorkflow, type RunsHandle, runsOf } from '../../plugins/workflow/index.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';

/** The keys whose next attempt fails. */
const failing = new Set<string>();

const echo = defineJob({
  name: 'echo',
  retry: { attempts: 1 },
  async run({ data }, { key, write }) {
    if (failing.has(key)) throw new Error('down');
    await write('working');
    return data;
  },
});
const approval = defineWorkflow({
  name: 'approval',
  version: 1,
  run: async (_event, { waitFor }) => (await waitFor('approved')).data,
});
export const HANDLERS = [echo, approval];

export function handlesOf(runtime: Parameters<typeof runsOf>[0]) {
  return { jobs: runsOf(runtime, echo), flows: runsOf(runtime, approval) };
}

type Handles = ReturnType<typeof handlesOf>;

interface Call {
  /** @param key  is new, and no other key begins with it. Leave no run open */
  make(handles: Handles, key: string): Promise<unknown>;
  readonly returns: unknown;
}

const LATER = { delayMs: 3_600_000 };
const nameOf = (error: Error): string => error.constructor.name;

async function finish({ jobs }: Handles, key: string): Promise<unknown> {
  await jobs.start('tea', { key });
  return await jobs.result(key);
}

async function fail(handles: Handles, key: string): Promise<unknown> {
  failing.add(key);
  const error = await finish(handles, key).catch((error) => [nameOf(error), error.reason, error.cause?.message]);
  failing.delete(key);
  return error;
}

async function pauseAndResume({ jobs }: Handles): Promise<unknown> {
  await jobs.pause();
  const during = await jobs.isPaused();
  await jobs.resume();
  return [during, await jobs.isPaused()];
}

export const CALLS: Readonly<Record<keyof RunsHandle, Call>> = {
  // These two come first, so that no start has opened their topics in the caller.
  send: {
    async make({ flows }, key) {
      await flows.send(`${key}early`, 'approved', 'ada');
      await flows.start(null, { key: `${key}early` });
      await flows.send(key, 'approved', 'bob', { start: { data: null } });
      return [await flows.result(`${key}early`), await flows.result(key)];
    },
    returns: ['ada', 'bob'],
  },
  cancel: {
    async make({ jobs }, key) {
      await jobs.cancel(`${key}unknown`);
      for (const name of ['a', 'b']) await jobs.start(null, { key: key + name, ...LATER });
      await jobs.cancel(`${key}a`);
      return [(await jobs.get(`${key}a`))?.status, await jobs.cancel({ prefix: `${key}b` })];
    },
    returns: ['cancelled', 1],
  },
  check: {
    async make({ flows }, key) {
      await flows.start(null, { key });
      await eventually(async () => (await flows.get(key))?.phase === 'suspended');
      const report = await flows.check();
      await flows.send(key, 'approved');
      await flows.result(key);
      return report;
    },
    returns: { checked: 1, misfits: [], changedMatches: [], unchecked: [] },
  },
  start: {
    async make({ jobs }, key) {
      for (const data of ['first', 'repeat']) await jobs.start(data, { key, id: key });
      return await jobs.result(key, { id: key });
    },
    returns: 'first',
  },
  result: {
    make: async (handles, key) => [await handles.jobs.result(key).catch(nameOf), await fail(handles, key)],
    returns: ['RangeError', ['RequestError', 'failed', 'down']],
  },
  get: {
    async make(handles, key) {
      const before = await handles.jobs.get(key);
      await finish(handles, key);
      const { phase, result } = (await handles.jobs.get(key)) ?? {};
      return [before, phase, result];
    },
    returns: [undefined, 'done', 'tea'],
  },
  get$: {
    async make(handles, key) {
      const phases: unknown[] = [];
      const subscription = handles.jobs.get$(key).subscribe((run) => phases.push(run?.phase));
      await eventually(() => phases.length > 0);
      await finish(handles, key);
      await eventually(() => phases.includes('done')).finally(() => subscription.unsubscribe());
      return [phases[0], (await firstValueFrom(handles.jobs.get$(key)))?.result];
    },
    returns: [undefined, 'tea'],
  },
  changes$: {
    async make(handles, key) {
      const phases: unknown[] = [];
      const subscription = handles.jobs.changes$.subscribe((one) => one.key.startsWith(key) && phases.push(one.phase));
      // It misses what happens before it has connected.
      await eventually(() => phases.length > 0 || finish(handles, key).then(() => phases.length > 0));
      subscription.unsubscribe();
      return phases[0];
    },
    returns: 'done',
  },
  retry: {
    async make(handles, key) {
      const { jobs } = handles;
      await Promise.all(['a', 'b'].map((name) => fail(handles, key + name)));
      const counts = [await jobs.retry(`${key}a`), await jobs.retry({ prefix: `${key}b` })];
      const results = [await jobs.result(`${key}a`), await jobs.result(`${key}b`)];
      return [counts, results, await jobs.retry(`${key}a`).catch(nameOf)];
    },
    returns: [[1, 1], ['tea', 'tea'], 'RangeError'],
  },
  list: {
    async make(handles, key) {
      await Promise.all([finish(handles, `${key}a`), fail(handles, `${key}b`)]);
      return (await collect(handles.jobs.list({ prefix: key, reverse: true }))).map(({ run }) => run.phase);
    },
    returns: ['failed', 'done'],
  },
  counts: {
    async make(handles, key) {
      const { failed } = await handles.jobs.counts();
      await fail(handles, key);
      return [(await handles.jobs.counts()).failed - failed, (await handles.flows.counts({ by: 'phase' })).suspended];
    },
    returns: [1, 0],
  },
  pause: { make: pauseAndResume, returns: [true, false] },
  resume: { make: (handles, key) => handles.jobs.resume().then(() => finish(handles, key)), returns: 'tea' },
  isPaused: { make: ({ jobs }) => jobs.isPaused(), returns: false },
  stream: {
    async make({ jobs }, key) {
      await jobs.start(null, { key });
      const items = await lastValueFrom(jobs.stream(key).pipe(toArray()));
      return [...new Set(items.filter(({ type }) => type === 'data' || type === 'ended').map(({ data }) => data))];
    },
    returns: ['working', 'done'],
  },
  streamResponse: {
    async make(handles, key) {
      await finish(handles, key);
      return /"working".*done/s.test(await handles.jobs.streamResponse(key, new Request('http://localhost/')).text());
    },
    returns: true,
  },
  remove: {
    async make(handles, key) {
      const { jobs } = handles;
      await Promise.all(['a', 'b'].map((name) => finish(handles, key + name)));
      return [await jobs.remove(`${key}a`), await jobs.remove({ prefix: key }), await jobs.get(`${key}b`)];
    },
    returns: [1, 1, undefined],
  },
};
