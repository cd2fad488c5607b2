/**
 * Random workflows with children three levels deep, on real pipelines, beside oracle.ts. After each event, outage, deploy, rollback,
 * retry, cancel or kill, both have the same running steps and the same undos. Each run has the same status and result, and the same
 * place for each event. In the oracle, no run ends before its children, and each result names its day. So that holds here too (E337).
 */

import { isDeepStrictEqual } from 'node:util';
import { type CloudEvent, defineHandler, NonRetryableError } from '../../../../core/hooks/index.ts';
import {
  defineJob,
  defineWorkflow,
  type ProvidedContext,
  type RunPlugin,
  retryRun,
  runsOf,
  StepError,
  type WorkflowRun,
} from '../../../../plugins/workflow/index.ts';
import { MapZnodes, type TestTopology, testTopology, VirtualClock } from '../../../../runtime/app/testing.ts';
import { seedsToPlay } from '../../../support/seeds.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';
import { Family, type Leaf, Oracle, type Program, type Tree, type Verdict } from './oracle.ts';
import { Dice, HOUR } from './random-trees.ts';

const t = suite('plugins/workflow, against an oracle', { timeoutMs: 600_000 });
const SEEDS = 14;
/** These reach what the first seeds miss. If you change the dice, the test names what you have to find new ones for. */
const RARE_SEEDS = [25, 35, 65, 280];
const LEVELS = 3;
const MOVES_MAX = 100;
const ONCE = { attempts: 1 };
const RETRY = { ...ONCE, timeoutMs: HOUR };

/** The data of each start, and of each call. */
interface Order {
  readonly day: string;
  readonly tree: Tree;
}

/** The handlers. Each of their steps, calls and jobs ends when the play says so. */
class App {
  readonly gates = new Map<string, (verdict: Verdict) => void>();
  /** Each name with its idempotency key. */
  readonly keys = new Set<string>();
  readonly succeeded: string[] = [];
  readonly undone: string[] = [];
  areUndosDown = false;
  readonly kid: RunPlugin = defineWorkflow({
    name: 'kid',
    version: 1,
    retry: RETRY,
    run: ({ data }, context) => this.#visit(unchecked(data), context),
  });
  readonly #job = defineJob({
    name: 'job',
    concurrency: 100,
    retry: ONCE,
    run: ({ data }, { id, signal }) => this.#gate(unchecked(data), id, signal),
  });

  handlers({ version, root }: Program) {
    const flow = defineWorkflow({
      name: 'flow',
      version,
      cancelOn: 'cancel',
      restart: true,
      retry: RETRY,
      run: ({ data }, context) => this.#visit({ day: String(data), tree: root }, context),
    });
    const handle = async ({ data, id, redriveof }: CloudEvent) => ({
      reply: await this.#gate(unchecked(data), redriveof ?? id),
    });
    const bank = defineHandler({
      name: 'bank',
      concurrency: 100,
      timeoutMs: HOUR,
      retry: ONCE,
      create: () => ({ handle }),
    });
    return [flow, this.kid, this.#job, bank];
  }

  async #gate({ day, tree }: Order, idempotencyKey: unknown, signal?: AbortSignal): Promise<string> {
    const { name } = unchecked<Leaf>(tree);
    this.keys.add(`${name} ${idempotencyKey}`);
    const verdict = await new Promise((resolve) => {
      this.gates.set(name, resolve);
      signal?.addEventListener('abort', resolve);
    });
    this.gates.delete(name);
    if (verdict !== 'ok') throw verdict === 'refused' ? new NonRetryableError('no') : new Error('down');
    this.succeeded.push(name);
    return `${day} ${name}`;
  }

  async #visit({ day, tree }: Order, context: ProvidedContext): Promise<unknown> {
    if (!('parts' in tree)) {
      const value = await this.#ask(day, tree, context);
      if (tree.hasBug) throw new Error('a bug');
      return value ?? null;
    }
    const parts = tree.parts.map((part) => () => this.#visit({ day, tree: part }, context));
    if (tree.type === 'all') return await Promise.all(parts.map((part) => part()));
    if (tree.type === 'race') return (await context.race(Object.fromEntries(parts.entries()))).value;
    if (tree.type === 'list') return await context.map(parts, (part) => part(), { concurrency: 1 });
    return await parts[0]?.().catch((error) => (error instanceof StepError ? parts[1]?.() : Promise.reject(error)));
  }

  async #ask(day: string, leaf: Leaf, { step, call, child, sleep, waitFor }: ProvidedContext): Promise<unknown> {
    const { type, name, ms, root = { type, name, ms } } = leaf;
    const data = { day, tree: root };
    const undo = (): void => {
      if (this.areUndosDown) throw new Error('down');
      this.undone.push(name);
    };
    if (type === 'sleep') return await sleep(name, ms);
    if (type === 'wait') return (await waitFor(name)).data;
    if (type === 'call') return await call(name, 'bank', { type: name, partitionkey: name, data });
    if (type === 'job') return await child(name, this.#job, data, { undo });
    if (type === 'child') return await child(name, this.kid, data, { undo, timeoutMs: ms });
    return await step(name, ({ id }) => this.#gate(data, id), { undo });
  }
}

class Play {
  readonly #dice: Dice;
  readonly #marks: Set<string>;
  readonly #program: Program;
  readonly #place = { clock: new VirtualClock(), znodes: new MapZnodes() };
  readonly #story: string[];
  #topology: TestTopology | undefined;
  /** These are new for each day's run of the root's key. */
  #app = new App();
  #family = unchecked<Family>(null);
  #root = unchecked<Oracle>(null);
  #interrupted: string[] = [];
  /** The runs whose end has not been compared yet. */
  readonly #keys = new Map<Oracle, string>();

  constructor(seed: number, marks: Set<string>) {
    [this.#dice, this.#marks] = [new Dice(seed), marks];
    // On a virtual clock, the plugin replays at every turn instead of caching.
    Object.defineProperty(this.#place.clock, 'isVirtual', { value: seed % 3 === 0 });
    this.#program = { version: 2, root: this.#dice.root(seed % 4 === 0 ? 0 : LEVELS) };
    this.#story = [`SEED=${seed}`, JSON.stringify(this.#program.root)];
  }

  get #real(): TestTopology {
    return unchecked(this.#topology);
  }

  async run(): Promise<void> {
    try {
      for (const day of ['monday', 'tuesday']) await this.#playDay(day);
    } finally {
      await this.#topology?.close();
    }
  }

  async #playDay(day: string): Promise<void> {
    [this.#app, this.#interrupted] = [new App(), []];
    await this.#restart(this.#program);
    const family = new Family(day, this.#place.clock.now(), this.#marks);
    const root = new Oracle(this.#program, family);
    [this.#family, this.#root] = [family, root];
    this.#keys.set(root, 'k');
    await this.#send(root, 'start', day);
    family.settle();
    // Code that does not fit may or may not reach the undos, so the oracle cannot tell the status.
    const isPredictable = () => !root.ending || root.program === root.fitting;
    for (let moves = 0; !root.hasEnded && isPredictable() && moves < MOVES_MAX; moves += 1) {
      await this.#compare();
      await this.#real.advance(1000);
      family.passTime(this.#place.clock.now());
      if (isPredictable()) await this.#compare().then(() => this.#move());
      family.settle();
    }
    await this.#end();
  }

  async #move(): Promise<void> {
    const dice = this.#dice;
    const open = this.#family.runs.filter(({ hasEnded }) => !hasEnded);
    const held = open.filter(({ status }) => status === 'held');
    const [chance, running] = [dice.chance(), this.#family.idsThatAre('running')];
    // The runtime would suspect such work of ending the process, and run it alone.
    const suspect = [...this.#app.gates.keys()]
      .sort()
      .find((id) => this.#interrupted.filter((one) => one === id).length > 1);
    if (open.length === 0) return;
    if (suspect !== undefined) await this.#finish(suspect);
    else if (held.length > 0 && dice.chance() < 0.4) await this.#repair(dice.pick(held));
    else if (chance < 0.01 * open.length) await this.#cancel(dice.pick(open));
    else if (chance < 0.08) this.#setUndosDown(!this.#app.areUndosDown);
    else if (chance < 0.2) await this.#deploy(this.#nextProgram());
    else if (chance < 0.8 && running.length > 0) await this.#finish(dice.pick(running));
    else {
      const run = dice.pick(open);
      await this.#sendEvent(run, dice.pick(['a', 'b', ...run.awaited]));
    }
  }

  #nextProgram(): Program {
    const { program, fitting, ending } = this.#root;
    const chance = this.#dice.chance();
    if (ending || chance < (this.#root.hasOpenChild ? 0.6 : 0.15)) return program;
    if (chance > 0.85) return { ...fitting, version: this.#dice.pick([1, 3]) };
    return { ...fitting, root: this.#dice.changed(fitting.root) };
  }

  async #finish(id: string, verdict = this.#verdict()): Promise<void> {
    this.#story.push(`${id} ${verdict}`);
    this.#app.gates.get(id)?.(verdict);
    await this.#real.advance(0);
    for (const run of [...this.#family.runs]) run.finish(id, verdict);
    this.#family.settle();
  }

  #verdict(): Verdict {
    const chance = this.#dice.chance();
    return chance < 0.05 ? 'refused' : chance < 0.25 ? 'outage' : 'ok';
  }

  async #repair(run: Oracle): Promise<void> {
    const { version, root } = run.fitting;
    const isFixed = this.#dice.chance() < 0.5;
    if (isFixed) this.#setUndosDown(false);
    if (
      isFixed &&
      run === this.#root &&
      !run.ending &&
      (!run.hasOpenChild || run.program !== run.fitting || hasBugs(root))
    )
      await this.#deploy({ version, root: withoutBugs(root) });
    await this.#retry(run);
  }

  async #retry(run: Oracle): Promise<void> {
    if (run.status !== 'held') return;
    this.#story.push(`retry ${nameOf(run)}`);
    await retryRun(this.#real, ...this.#addressOf(run));
    run.retry();
    this.#family.settle();
  }

  async #cancel(run: Oracle): Promise<void> {
    this.#story.push(`cancel ${nameOf(run)}`);
    if (run === this.#root) await this.#send(run, 'cancel');
    else await runsOf(this.#real, this.#app.kid).cancel(this.#addressOf(run)[1]);
    await this.#real.advance(0);
    run.cancel();
    this.#family.settle();
  }

  #setUndosDown(areDown: boolean): void {
    this.#story.push(`undos ${areDown ? 'down' : 'up'}`);
    this.#app.areUndosDown = this.#family.areUndosDown = areDown;
  }

  async #deploy(program: Program): Promise<void> {
    const root = this.#root;
    const isNew = program !== root.program;
    this.#story.push(isNew ? `deploy ${JSON.stringify(program)}` : 'kill');
    await this.#restart(program);
    for (const run of [...this.#family.runs]) run.deploy(run === root ? program : run.program);
    this.#family.settle();
    // Any news of a child makes its parent try the new code. The oracle does not know all such news, so this comes first.
    if (isNew && root.hasOpenChild) await this.#sendEvent(root, 'c');
  }

  async #restart(program: Program): Promise<void> {
    const { gates } = this.#app;
    const running = [...gates.keys()];
    await this.#topology?.close();
    this.#interrupted.push(...running);
    gates.clear();
    const handlers = this.#app.handlers(program);
    this.#topology = await testTopology({
      ...this.#place,
      realWaitMs: 0,
      seed: this.#dice.number(),
      propagator: 'log',
      handlers,
    });
  }

  async #sendEvent(run: Oracle, type: string): Promise<void> {
    const data = this.#dice.number();
    await this.#send(run, type, data);
    run.send(type, data);
    this.#family.settle();
  }

  async #send(run: Oracle, type: string, data?: unknown): Promise<void> {
    const [topic, partitionkey] = this.#addressOf(run);
    this.#story.push(`send ${type} ${data} to ${nameOf(run)}`);
    await this.#real.publish(topic, { type, partitionkey, data });
  }

  async #compare(): Promise<void> {
    const [family, { gates, undone }] = [this.#family, this.#app];
    // The handler of a call that has lost goes on.
    const running = [...gates.keys()].filter(
      (id) => !id.startsWith('call') || !family.idsThatAre('ended').includes(id),
    );
    this.#expect(
      { running: running.sort(), undone: [...undone].sort() },
      { running: family.idsThatAre('running'), undone: [...family.undone].sort() },
    );
    for (const run of this.#keys.keys()) await this.#compareRun(run);
  }

  /** The data of the events that the run has turned into dead letters at its end. */
  #unreadBy(run: Oracle): unknown[] {
    const all = this.#real.deadLetters().map(({ event }) => unchecked<CloudEvent>(event).data);
    return all.filter((data) => run.accepted.includes(data));
  }

  async #compareRun(run: Oracle): Promise<void> {
    const { status, early, steps, result } = await this.#stateOf(run);
    const taken = steps.filter(({ kind, result }) => kind === 'waitFor' && result);
    const delivered = Object.fromEntries(
      taken.map(({ name, nth = 1, result }) => [name + nth, unchecked<CloudEvent>(result).data]),
    );
    this.#expect(
      [
        nameOf(run),
        status,
        result,
        delivered,
        run.hasEnded ? this.#unreadBy(run) : early.map(({ event }) => event.data),
      ],
      [
        nameOf(run),
        run.status,
        run.hasEnded ? run.result : undefined,
        run.delivered,
        run.inbox.map(({ data }) => data),
      ],
    );
    for (const child of this.#family.runs.filter(({ parent }) => parent?.run === run))
      this.#keys.set(child, steps.find(({ name }) => name === nameOf(child))?.child?.key ?? '');
    if (run.hasEnded) this.#keys.delete(run);
  }

  /** A cancel and retries of the root have to be enough. */
  async #end(): Promise<void> {
    const [root, { gates }] = [this.#root, this.#app];
    this.#setUndosDown(false);
    if (!root.ending) await this.#cancel(root);
    while (gates.size > 0) await this.#finish(this.#dice.pick([...gates.keys()].sort()));
    await this.#retry(root);
    if (root.program !== root.fitting && (await this.#stateOf(root)).status === 'held') {
      await this.#deploy(root.fitting);
      await retryRun(this.#real, 'flow', 'k');
    }
    await this.#compare();
    this.#expect([root.hasEnded, this.#keys.size], [true, 0]);
    const names = [...this.#app.keys].map((key) => key.split(' ')[0]);
    for (const once of [this.#app.succeeded, names]) this.#expect(once, [...new Set(once)]);
    for (const run of this.#family.runs) this.#checkUndoOrder(run);
  }

  /** Steps are undone after all that the run's children undo, and the last one first. */
  #checkUndoOrder(run: Oracle): void {
    const { succeeded, undone } = this.#app;
    const isOwn = (id: string) => id.startsWith('step') && run.has(id);
    const isOfChild = (id: string) => this.#family.runs.some((one) => one.parent?.run === run && one.has(id));
    const own = succeeded.filter((id) => isOwn(id) && undone.includes(id)).reverse();
    const found = undone.filter((id) => own.includes(id) || isOfChild(id));
    this.#expect(found, [...undone.filter(isOfChild), ...own]);
  }

  #addressOf(run: Oracle): readonly [pipeline: string, key: string] {
    return run === this.#root ? ['flow', 'k'] : ['kid', this.#keys.get(run) ?? ''];
  }

  async #stateOf(run: Oracle): Promise<WorkflowRun> {
    return unchecked((await this.#real.stateOf(...this.#addressOf(run))) ?? { steps: [], early: [] });
  }

  #expect(found: unknown, wanted: unknown): void {
    if (isDeepStrictEqual(found, wanted)) return;
    const both = [`found  ${JSON.stringify(found)}`, `wanted ${JSON.stringify(wanted)}`];
    assert.unreachable([...this.#story, ...this.#real.lines.slice(-1), ...both].join('\n'));
  }
}

function nameOf({ parent }: Oracle): string {
  return parent?.id ?? 'root';
}

function hasBugs(tree: Tree): boolean {
  return 'parts' in tree ? tree.parts.some(hasBugs) : tree.hasBug === true;
}

function withoutBugs(tree: Tree): Tree {
  if ('parts' in tree) return { ...tree, parts: tree.parts.map(withoutBugs) };
  const { hasBug: _, ...leaf } = tree;
  return leaf;
}

const atLevels = (levels: readonly number[], marks: readonly string[]) =>
  marks.flatMap((mark) => levels.map((level) => `${mark} at level ${level}`));
const WANTED = [
  ...atLevels([0], ['bug', 'misfit', 'newer', 'repaired', 'lost held', 'lost running', 'lost waiting']),
  ...atLevels([0, 1, 2, 3], ['cancelled', 'raced', 'held', 'held in its undo', 'retried', 'killed']),
  ...atLevels([0, 1, 2, 3], ['ended done', 'ended failed', 'ended cancelled']),
  ...atLevels([1, 2, 3], ['cancelled by its parent', 'lost', 'timed out', 'finished all the same']),
];

t(
  'runs and their children do what the oracle does, through outages, bugs, deploys, retries, cancels and kills',
  async () => {
    const [seeds, marks] = [seedsToPlay(SEEDS), new Set<string>()];
    const isWhole = seeds.length >= SEEDS;
    for (const seed of new Set([...seeds, ...(isWhole ? RARE_SEEDS : [])])) await new Play(seed, marks).run();
    const missed = WANTED.filter((mark) => !marks.has(mark));
    if (isWhole) assert.equal(missed, []);
  },
);

t.run();
