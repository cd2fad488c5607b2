/**
 * Random workflows on real pipelines, beside oracle.ts. After each event, outage, deploy, rollback, retry or kill, both have the same
 * status, the same running steps, and the same place for each event. At the end they have the same result and undos.
 */

import { type CloudEvent, defineHandler, NonRetryableError } from '../../../../core/hooks/index.ts';
import {
  defineWorkflow,
  type FullContext,
  retryRun,
  StepError,
  type WorkflowRun,
} from '../../../../plugins/workflow/index.ts';
import { seededChance } from '../../../../runtime/app/testing/seeded-chance.ts';
import { MapZnodes, type TestTopology, testTopology, VirtualClock } from '../../../../runtime/app/testing.ts';
import { seedsToPlay } from '../../../support/seeds.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';
import { type Leaf, Oracle, type Program, type Tree, type Verdict } from './oracle.ts';

const t = suite('plugins/workflow, against an oracle', { timeoutMs: 600_000 });
const SEEDS = 24;
const ONCE = { attempts: 1 };
const HOUR = 3_600_000;

class Play {
  readonly oracle: Oracle;
  readonly #random: () => number;
  readonly #place = { clock: new VirtualClock(), znodes: new MapZnodes() };
  /** The running steps and calls. Each ends when the play says so. */
  readonly #gates = new Map<string, (verdict: Verdict) => void>();
  readonly #keys = new Set<string>();
  readonly #succeeded: string[] = [];
  readonly #interrupted: string[] = [];
  readonly #undone: string[] = [];
  readonly #story: string[];
  #topology = unchecked<TestTopology>(null);
  #count = 0;

  constructor(seed: number) {
    this.#random = seededChance(seed);
    // On a virtual clock, the plugin replays at every turn instead of caching.
    Object.defineProperty(this.#place.clock, 'isVirtual', { value: seed % 2 === 0 });
    const root: Tree = { type: 'list', parts: [this.#leaf('step'), this.#tree(3), this.#tree(2), this.#leaf('wait')] };
    this.oracle = new Oracle({ version: 2, root }, this.#place.clock.now());
    this.#story = [`SEED=${seed}`, JSON.stringify(root)];
  }

  async run(): Promise<void> {
    const { oracle } = this;
    await this.#open(oracle.program);
    try {
      await this.#send('start');
      for (let moves = 0; !oracle.ending; moves += 1) {
        await this.#compare();
        await this.#topology.advance(1000);
        oracle.passTime(this.#place.clock.now());
        if (!oracle.ending) await (moves > 80 || this.#random() < 0.01 ? this.#cancel() : this.#move());
      }
      await this.#end();
    } finally {
      await this.#topology.close();
    }
  }

  async #move(): Promise<void> {
    const { oracle } = this;
    const [chance, running] = [this.#random(), oracle.idsThatAre('running')];
    const { root, version } = oracle.fitting;
    // The runtime would suspect such work of ending the process, and run it alone.
    const suspect = [...this.#gates.keys()].find((id) => this.#interrupted.filter((one) => one === id).length > 1);
    if (suspect !== undefined) await this.#finish(suspect);
    else if (oracle.status === 'held' && this.#random() < 0.4) {
      if (this.#random() < 0.5) await this.#deploy({ version, root: withoutBugs(root) });
      this.#story.push('retry');
      await retryRun(this.#topology, 'flow', 'k');
      oracle.retry();
    } else if (chance < 0.02) await this.#deploy(oracle.program);
    else if (chance < 0.04) await this.#deploy({ version: this.#pick([1, 3]), root });
    else if (chance < 0.14) await this.#deploy({ version, root: this.#changed(root) });
    else if (chance < 0.65 && running.length > 0) await this.#finish(this.#pick(running));
    else {
      const type = this.#pick(['a', 'b']);
      await this.#send(type, ++this.#count);
      oracle.send(type, this.#count);
    }
  }

  async #finish(id: string): Promise<void> {
    const chance = this.#random();
    const verdict = chance < 0.1 ? 'refused' : chance < 0.4 ? 'outage' : 'ok';
    this.#story.push(`${id} ${verdict}`);
    this.#gates.get(id)?.(verdict);
    await this.#topology.advance(0);
    this.oracle.finish(id, verdict);
  }

  async #cancel(): Promise<void> {
    await this.#send('cancel');
    this.oracle.ending = 'cancelled';
  }

  async #deploy(program: Program): Promise<void> {
    this.#story.push(`deploy ${JSON.stringify(program)}`);
    await this.#topology.close();
    this.#interrupted.push(...this.#gates.keys());
    this.#gates.clear();
    await this.#open(program);
    this.oracle.deploy(program);
  }

  async #compare(): Promise<void> {
    const { oracle } = this;
    const { status, early, steps } = await this.#state();
    const taken = steps.filter(({ kind, result }) => kind === 'waitFor' && result);
    const delivered = Object.fromEntries(
      taken.map(({ name, nth = 1, result }) => [name + nth, unchecked<CloudEvent>(result).data]),
    );
    // The handler of a call that has lost goes on.
    const running = [...this.#gates.keys()]
      .filter((id) => id.startsWith('step') || !oracle.idsThatAre('ended').includes(id))
      .sort();
    this.#expect(
      [status, running, delivered, early.map(({ event }) => event.data), this.#undone],
      [oracle.status, oracle.idsThatAre('running'), oracle.delivered, oracle.inbox.map(({ data }) => data), []],
    );
  }

  async #end(): Promise<void> {
    const { oracle } = this;
    for (const id of oracle.idsThatAre('running')) await this.#finish(id);
    if (oracle.program !== oracle.fitting && (await this.#state()).status === 'held') {
      await this.#deploy(oracle.fitting);
      await retryRun(this.#topology, 'flow', 'k');
    }
    const { status, result } = await this.#state();
    const inOrder = this.#succeeded.filter((id) => this.#undone.includes(id)).reverse();
    const names = [...this.#keys].map((key) => key.split(' ')[0]);
    this.#expect([status, result, [...this.#undone].sort()], [oracle.ending, oracle.result, oracle.undone]);
    this.#expect(
      this.#undone.filter((id) => inOrder.includes(id)),
      inOrder,
    );
    for (const once of [this.#succeeded, names]) this.#expect(once, [...new Set(once)]);
  }

  async #open({ version, root }: Program): Promise<void> {
    const retry = { ...ONCE, timeoutMs: HOUR };
    const flow = defineWorkflow({
      name: 'flow',
      version,
      cancelOn: 'cancel',
      retry,
      run: (_, context) => this.#visit(root, context),
    });
    const handle = async ({ type, id, redriveof }: CloudEvent) => ({ reply: await this.#gate(type, redriveof ?? id) });
    const bank = defineHandler({
      name: 'bank',
      concurrency: 100,
      timeoutMs: HOUR,
      retry: ONCE,
      create: () => ({ handle }),
    });
    this.#topology = await testTopology({
      ...this.#place,
      seed: ++this.#count,
      propagator: 'log',
      handlers: [flow, bank],
    });
  }

  async #gate(name: string, idempotencyKey: unknown): Promise<string> {
    this.#keys.add(`${name} ${idempotencyKey}`);
    const verdict = await new Promise((resolve) => this.#gates.set(name, resolve));
    this.#gates.delete(name);
    if (verdict !== 'ok') throw verdict === 'refused' ? new NonRetryableError('no') : new Error('down');
    this.#succeeded.push(name);
    return name;
  }

  async #visit(tree: Tree, context: FullContext): Promise<unknown> {
    if (!('parts' in tree)) {
      const value = await this.#ask(tree, context);
      if (tree.hasBug) throw new Error('a bug');
      return value ?? null;
    }
    const parts = tree.parts.map((part) => () => this.#visit(part, context));
    if (tree.type === 'all') return await Promise.all(parts.map((part) => part()));
    if (tree.type === 'race') return (await context.race(Object.fromEntries(parts.entries()))).value;
    if (tree.type === 'list') return await context.map(parts, (part) => part(), { concurrency: 1 });
    return await parts[0]?.().catch((error) => (error instanceof StepError ? parts[1]?.() : Promise.reject(error)));
  }

  async #ask({ type, name, ms }: Leaf, { step, call, sleep, waitFor }: FullContext): Promise<unknown> {
    if (type === 'sleep') return await sleep(name, ms);
    if (type === 'wait') return (await waitFor(name)).data;
    if (type === 'call') return await call(name, 'bank', { type: name, partitionkey: name });
    return await step(name, ({ id }) => this.#gate(name, id), { undo: () => this.#undone.push(name) });
  }

  #tree(depth: number): Tree {
    if (depth === 0 || this.#random() < 0.2)
      return this.#leaf(this.#pick(['step', 'step', 'step', 'call', 'sleep', 'wait', 'wait']));
    return {
      type: this.#pick(['list', 'all', 'race', 'race', 'catch']),
      parts: [this.#tree(depth - 1), this.#tree(depth - 1)],
    };
  }

  #leaf(type: Leaf['type']): Leaf {
    const name = type === 'wait' ? this.#pick(['a', 'b']) : type + ++this.#count;
    // No deadline falls on a move, or on another deadline.
    return { type, name, ms: 1000 * this.#pick([0, 1, 3, 8]) + 100 + this.#count * 17 };
  }

  /** Adds, drops or renames a step, or adds a bug. */
  #changed(tree: Tree): Tree {
    if ('parts' in tree) {
      const chosen = this.#pick(tree.parts);
      const drops = tree.type === 'list' && tree.parts.length > 1 && chosen.type === 'step' && this.#random() < 0.4;
      return {
        ...tree,
        parts: tree.parts.flatMap((part) => (part !== chosen ? part : drops ? [] : this.#changed(part))),
      };
    }
    const step = this.#leaf('step');
    return this.#pick<Tree>([
      { type: 'list', parts: [step, tree] },
      { ...tree, hasBug: true },
      tree.type === 'step' ? step : { ...tree, hasBug: true },
    ]);
  }

  #pick<const Item>(items: readonly Item[]): Item {
    return unchecked(items[Math.floor(this.#random() * items.length)]);
  }

  async #send(type: string, data?: number): Promise<void> {
    this.#story.push(`send ${type} ${data}`);
    await this.#topology.publish('flow', { type, partitionkey: 'k', data });
  }

  async #state(): Promise<WorkflowRun> {
    return unchecked(await this.#topology.stateOf('flow', 'k'));
  }

  #expect(found: unknown, wanted: unknown): void {
    const both = [`found  ${JSON.stringify(found)}`, `wanted ${JSON.stringify(wanted)}`];
    assert.equal(found, wanted, [...this.#story, ...this.#topology.lines.slice(-1), ...both].join('\n'));
  }
}

function withoutBugs(tree: Tree): Tree {
  return 'parts' in tree
    ? { ...tree, parts: tree.parts.map(withoutBugs) }
    : { type: tree.type, name: tree.name, ms: tree.ms };
}

t(
  'a run does what the oracle does, through outages, bugs, deploys, rollbacks, retries, cancels and kills',
  async () => {
    const [seeds, marks] = [seedsToPlay(SEEDS), new Set<unknown>()];
    for (const seed of seeds) {
      const play = new Play(seed);
      await play.run();
      for (const mark of [play.oracle.ending, ...play.oracle.marks]) marks.add(mark);
    }
    if (seeds.length >= SEEDS)
      assert.is(
        [...marks].sort().join(),
        'bug,cancelled,done,failed,lost held,lost running,lost waiting,misfit,newer,repaired',
      );
  },
);

t.run();
