/**
 * Random families of runs, three levels below their root, with races, timeouts and failures at each level. Outages, retries, cancels of
 * any member and restarts strike at random. No child works after its parent has ended, and no result comes from another run (E337).
 */

import { NonRetryableError } from '../../../../core/hooks/index.ts';
import {
  defineJob,
  defineWorkflow,
  type LiveContext,
  type RunPlugin,
  runsOf,
  StepError,
  type WorkflowRun,
} from '../../../../plugins/workflow/index.ts';
import { seededChance } from '../../../../runtime/app/testing/seeded-chance.ts';
import { testTopology } from '../../../../runtime/app/testing.ts';
import { seedsToPlay } from '../../../support/seeds.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, random children', { timeoutMs: 300_000 });
const SEEDS = 12;
const LEVELS = 3;
const SHAPES = ['list', 'map', 'map', 'race', 'timeout', 'catch', 'fail'] as const;

interface Node {
  /** Begins with its parent's, and differs between the runs of a key. */
  readonly path: string;
  readonly shape: (typeof SHAPES)[number];
  readonly ms: number;
  readonly isJob: boolean;
  readonly parts: readonly Node[];
}

class Family {
  readonly marks = new Set<string>();
  readonly #seed: number;
  readonly #random: () => number;
  /** The paths whose work is done, and not undone. */
  readonly #effects = new Set<string>();
  readonly #ended = new Set<string>();
  readonly #faults: string[] = [];
  #down = 0;
  #restarts = 0;
  #topology: Awaited<ReturnType<typeof testTopology>> = unchecked(undefined);
  readonly #job = defineJob({
    name: 'job',
    retry: { attempts: 1 },
    run: ({ data }) => this.#work(unchecked<Node>(data).path),
  });
  readonly #flow: RunPlugin = defineWorkflow({
    name: 'flow',
    version: 1,
    restart: true,
    retry: { attempts: 1 },
    run: ({ data }, context) => this.#visit(unchecked<Node>(data), context),
  });

  constructor(seed: number) {
    this.#seed = seed;
    this.#random = seededChance(seed);
  }

  async play(): Promise<void> {
    await this.#restart();
    try {
      for (const root of ['monday/', 'tuesday/']) await this.#playRun(root);
    } finally {
      await this.#topology.close();
    }
  }

  async #playRun(root: string): Promise<void> {
    await this.#runs.start(this.#node(root, 0), { key: 'root' });
    for (let round = 0; round < 12; round += 1) await this.#strike(await this.#check(this.#below(3000)));
    this.#down = 0;
    // A retry of the root has to be enough.
    for (let round = 0; round < 20 && !this.#ended.has(root); round += 1) {
      await this.#check(60_000);
      if ((await this.#runs.get('root'))?.status === 'held') await this.#runs.retry('root');
    }
    const { status, error } = (await this.#runs.get('root')) ?? {};
    assert.ok(this.#ended.has(root), `seed ${this.#seed}: the root is ${status}: ${error}`);
    const left = [...this.#effects].filter((path) => path.startsWith(root));
    if (status !== 'done') assert.equal(left, [], `seed ${this.#seed}: all is undone`);
    this.marks.add(`root ${status}`);
  }

  async #strike(open: readonly { readonly key: string; readonly run: WorkflowRun }[]): Promise<void> {
    const [kind, one] = [this.#below(8), open[this.#below(open.length)]];
    const runs = runsOf(this.#topology, one?.run.isJob ? this.#job : this.#flow);
    if (kind < 2) this.#down = kind / 2;
    else if (kind === 2) await this.#restart();
    else if (kind === 3 && one !== undefined) await runs.cancel(one.key);
    else if (kind === 4 && one !== undefined) await runs.retry({ prefix: one.key });
  }

  /** @returns the open runs, and the jobs that wait for a retry */
  async #check(afterMs: number) {
    await this.#topology.advance(afterMs);
    const open = [];
    for (const definition of [this.#flow, this.#job])
      for await (const { key, run } of runsOf(this.#topology, definition).list()) {
        const { path } = unchecked<Node>(run.event?.data);
        if (run.endedAtMs === undefined || (run.isJob && run.status === 'failed')) open.push({ key, run, path });
        else this.#ended.add(path);
        if (run.status === 'held' || run.status === 'cancelled')
          this.marks.add(`${run.status} ${path.split('/').length - 2}`);
      }
    for (const { path } of open) if (this.#isOrphan(path)) this.#faults.push(`${path} is open after its parent's end`);
    assert.equal(this.#faults, [], `seed ${this.#seed}`);
    return open;
  }

  async #visit({ path, shape, ms, parts }: Node, { step, sleep, child, map, race }: LiveContext): Promise<string> {
    const run = async (part: Node, timeoutMs?: number): Promise<void> => {
      const options = { timeoutMs, undo: () => this.#undo(part.path) };
      const result = await child(part.path, part.isJob ? this.#job : this.#flow, part, options);
      if (result !== part.path) this.#faults.push(`${part.path} has the result ${result}`);
    };
    const caught = (error: unknown): void => assert.instance(error, StepError);
    await step('work', () => this.#work(path), { undo: () => this.#undo(`${path}!`) });
    await sleep('pause', ms);
    if (shape === 'map' || shape === 'fail') await map(parts, (part) => run(part), { concurrency: 2 });
    else if (shape === 'race' && parts.length > 0)
      await race(Object.fromEntries(parts.map((part) => [part.path, () => run(part)])));
    else
      for (const part of parts)
        await (shape === 'list' ? run(part) : run(part, shape === 'timeout' ? 2 * ms : undefined).catch(caught));
    if (shape === 'fail' && ms % 2 === 0) throw new NonRetryableError('no');
    await step('last', () => this.#topology.clock.wait(ms, new AbortController().signal));
    return path;
  }

  #work(path: string): string {
    if (this.#isOrphan(path)) this.#faults.push(`${path} works after its parent's end`);
    if (this.#random() < this.#down) throw new Error('down');
    this.#effects.add(`${path}!`);
    return path;
  }

  #undo(prefix: string): void {
    if (this.#random() < this.#down) throw new Error('down');
    for (const path of this.#effects) if (path.startsWith(prefix)) this.#effects.delete(path);
  }

  #isOrphan(path: string): boolean {
    return [...this.#ended].some((ended) => path !== ended && path.startsWith(ended));
  }

  #node(path: string, level: number): Node {
    const isJob = level === LEVELS && this.#below(2) === 0;
    const length = level === LEVELS ? 0 : 1 + this.#below(level === 0 ? 3 : 2);
    const parts = Array.from({ length }, (_, n) => this.#node(`${path}${n}/`, level + 1));
    return { path, shape: SHAPES[this.#below(SHAPES.length)] ?? 'list', ms: 1 + this.#below(2000), isJob, parts };
  }

  async #restart(): Promise<void> {
    const before = this.#restarts++ === 0 ? {} : { clock: this.#topology.clock, znodes: this.#topology.znodes };
    await this.#topology?.close();
    this.#topology = await testTopology({
      propagator: 'log',
      handlers: [this.#flow, this.#job],
      ...before,
      seed: this.#restarts,
    });
  }

  get #runs() {
    return runsOf(this.#topology, this.#flow);
  }

  #below(count: number): number {
    return Math.floor(this.#random() * count);
  }
}

t('a run owns its children, through outages, retries, cancels and restarts', async () => {
  const [seeds, marks] = [seedsToPlay(SEEDS), new Set<string>()];
  for (const seed of seeds) {
    const family = new Family(seed);
    await family.play();
    for (const mark of family.marks) marks.add(mark);
  }
  const wanted = [
    'root done',
    'root failed',
    ...[0, 1, 2, 3].flatMap((level) => [`held ${level}`, `cancelled ${level}`]),
  ];
  if (seeds.length >= SEEDS)
    assert.equal(
      wanted.filter((mark) => !marks.has(mark)),
      [],
    );
});

t.run();
