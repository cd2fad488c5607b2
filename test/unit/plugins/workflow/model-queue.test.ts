/** Random starts, cancels, retries, pauses and kills. At rest, a queue of jobs has the counts and the lists of a model. */

import { defineJob, type RunCounts, runsOf } from '../../../../plugins/workflow/index.ts';
import { seededChance } from '../../../../runtime/app/testing/seeded-chance.ts';
import { MapZnodes, testTopology, VirtualClock } from '../../../../runtime/app/testing.ts';
import { collect } from '../../../support/collect.ts';
import { seedsToPlay } from '../../../support/seeds.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, against a model queue', { timeoutMs: 600_000 });
const KEYS = ['a/1', 'a/2', 'a/3', 'b/1', 'b/2'];
const SLOTS = 2;
const OPEN: readonly unknown[] = ['waiting', 'delayed', 'running'];

interface Start {
  readonly data: number;
  readonly dueMs: number;
}
interface Job extends Start {
  state: keyof RunCounts;
  mayHaveBegun?: boolean;
  next?: Start | undefined;
}

class Model {
  readonly jobs = new Map<string, Job>();
  isPaused = false;

  start(key: string, start: Start): void {
    const job = this.jobs.get(key);
    if (job === undefined || !OPEN.includes(job.state)) this.jobs.set(key, { ...start, state: 'delayed' });
    else if (job.mayHaveBegun) job.next = { ...(job.next ?? start), data: start.data };
    else Object.assign(job, { data: start.data });
  }

  end(key: string, state: Job['state']): void {
    const job = Object.assign(this.jobs.get(key) ?? unchecked<Job>({}), { state });
    if (job.next) this.start(key, job.next);
  }

  cancel(matches: (key: string, job: Job) => boolean, keepRunning: boolean): void {
    for (const [key, job] of this.jobs) {
      if (!matches(key, job) || job.state === 'done') continue;
      job.next = undefined;
      if (!keepRunning || job.state !== 'running') job.state = 'cancelled';
    }
  }

  kill(): void {
    for (const job of [...this.in('waiting'), ...this.in('running')])
      Object.assign(job, { state: 'waiting', mayHaveBegun: true });
  }

  /** It leaves the order to the queue. @param begun  the data of the jobs that run there */
  rest(nowMs: number, begun: readonly number[]): void {
    for (const job of this.in('delayed')) if (job.dueMs <= nowMs) job.state = 'waiting';
    const waiting = this.in('waiting').sort((a, b) => Number(begun.includes(b.data)) - Number(begun.includes(a.data)));
    for (const job of waiting.slice(0, this.isPaused ? 0 : SLOTS - this.in('running').length))
      Object.assign(job, { state: 'running', mayHaveBegun: true });
  }

  in(wanted: string): Job[] {
    return [...this.jobs.values()].filter(({ state }) => state === wanted);
  }
}

async function play(seed: number): Promise<void> {
  const [random, model, story] = [seededChance(seed), new Model(), [`SEED=${seed}`]];
  const pick = <Item>(items: readonly Item[]): Item => unchecked(items[Math.floor(random() * items.length)]);
  const running = new Map<string, { data: number; end(isDone: boolean): void }>();
  const job = defineJob({
    name: 'job',
    concurrency: SLOTS,
    retry: { attempts: 1 },
    async run({ data }, { key, signal }) {
      const isDone = await new Promise((end) => {
        running.set(key, { data: Number(data), end });
        signal.addEventListener('abort', () => end(false));
      });
      running.delete(key);
      if (!isDone) throw new Error('down');
    },
  });
  const place = { propagator: 'log', handlers: [job], clock: new VirtualClock(), znodes: new MapZnodes() };
  let topology = await testTopology(place);
  for (let data = 1; data <= 50; data += 1) {
    const [jobs, key, prefix, either] = [runsOf(topology, job), pick(KEYS), pick(['', 'a/']), random() < 0.5];
    const move =
      data % 17 === 0 ? 'kill' : pick('start start start start start end end end cancel empty retry pause'.split(' '));
    story.push(`${move} ${key} ${prefix} ${either}`);
    if (move === 'start') {
      const delayMs = pick([0, 0, 25_000]);
      model.start(key, { data, dueMs: place.clock.now() + delayMs });
      await jobs.start(data, { key, delayMs, priority: pick([1, 3]) });
    } else if (move === 'end' && running.size > 0) {
      const [ended, { end }] = pick([...running]);
      model.end(ended, either ? 'done' : 'failed');
      end(either);
    } else if (move === 'cancel') {
      model.cancel((one) => one === key, either);
      await jobs.cancel(key, { keepRunning: either });
    } else if (move === 'empty') {
      model.cancel((one, { state }) => one.startsWith(prefix) && OPEN.includes(state), either);
      await jobs.cancel({ prefix, keepRunning: either });
    } else if (move === 'retry') {
      const failed = model.in('failed').map((one) => Object.assign(one, { state: 'waiting' }));
      assert.is(await jobs.retry({ status: 'failed' }), failed.length, story.join('\n'));
    } else if (move === 'pause') {
      model.isPaused = !model.isPaused;
      await (model.isPaused ? jobs.pause() : jobs.resume());
    } else if (move === 'kill') {
      model.kill();
      await topology.close();
      topology = await testTopology({ ...place, seed: data });
    }
    await topology.advance(10_000);
    const begun = [...running.values()].map((one) => one.data).sort();
    model.rest(place.clock.now(), begun);
    await compare(runsOf(topology, job), model, begun, story.join('\n'));
  }
  await topology.close();
}

async function compare(
  jobs: ReturnType<typeof runsOf>,
  model: Model,
  begun: readonly number[],
  story: string,
): Promise<void> {
  const counts = await jobs.counts();
  assert.equal(
    begun,
    model
      .in('running')
      .map(({ data }) => data)
      .sort(),
    story,
  );
  assert.equal(counts, Object.fromEntries(Object.keys(counts).map((state) => [state, model.in(state).length])), story);
  for (const status of ['running', 'done', 'failed', 'cancelled'] as const) {
    const wanted = [...model.jobs].filter(([, { state }]) => (OPEN.includes(state) ? 'running' : state) === status);
    const found = await collect(jobs.list({ status }));
    assert.equal(
      found.map(({ key, run }) => `${key} ${run.event?.data}`),
      wanted.map(([key, { data }]) => `${key} ${data}`).sort(),
      story,
    );
  }
}

t('at rest, the counts and the lists equal those of the model', async () => {
  for (const seed of seedsToPlay(6)) await play(seed);
});

t.run();
