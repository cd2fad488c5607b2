/** The oracle's random workflows, with children and undos, through events, cancels, retries, pauses, deploys and restarts. */

import type { CloudEvent } from 'threadkeeper/plugin';
import type { ProvidedContext, RunPlugin } from 'threadkeeper/workflow';
import { Prng } from '../../../simulation/prng.ts';
import { unchecked } from '../../../support/unchecked.ts';
import type { Leaf, Tree } from '../../../unit/plugins/workflow/oracle.ts';
import { Dice } from '../../../unit/plugins/workflow/random-trees.ts';
import { RETRY, type Scene, TIMEOUT_MS } from '../scene.ts';
import { ownMessage } from '../trace.ts';

const KEYS = ['ada', 'bob', 'cy'];
const STEP_RETRY = { ...RETRY, timeoutMs: TIMEOUT_MS };

/** The data of a child or a call. `owner` is the key of the topmost run. */
interface Order {
  readonly owner: string;
  readonly tree: Tree;
}

interface Moves {
  /** How often it sends an event, as the weight of that move. */
  readonly sends: number;
  /** What it does with all runs at its end. */
  readonly ending: readonly ('retry' | 'cancel')[];
}

const ALL_MOVES: Moves = { sends: 10, ending: ['retry', 'retry', 'cancel'] };

export async function playWorkflows(scene: Scene, { sends, ending } = ALL_MOVES): Promise<void> {
  const { dice, trace } = scene;
  const trees = new Dice(scene.seed);
  const root = trees.root(scene.seed % 3);
  const code = new Code(scene);
  const deploy = (tree: Tree) =>
    scene.restart({ handlers: [code.flowOf(tree), ...code.helpers], topics: { news: {} } });
  const runs = () => scene.build.workflow.runsOf(scene.topology, code.flowOf(root));
  const passTime = async (ms: number): Promise<void> => {
    await scene.topology.advance(ms);
    for (const key of KEYS) await scene.readRun(runs(), key);
    trace.noteChange('flow', 'counts', await runs().counts({ by: 'phase' }));
  };
  // On a virtual clock, the plugin replays at every turn instead of caching.
  Object.defineProperty(scene.clock, 'isVirtual', { value: dice.chance(0.3) });
  await deploy(root);
  for (const key of ['ada', 'bob']) await runs().start(null, { key, id: key });
  for (let move = 0; move < 20; move += 1) {
    const key = dice.pick(KEYS);
    const call = (name: string, promise: Promise<unknown>) => trace.noteOutcome(key, name, promise);
    const start = () => call('start', runs().start(null, { key, id: key }));
    const resume = () => runs().resume();
    // The first run gets to its end.
    const cancel = async () => key === 'ada' || (await call('cancel', runs().cancel(key)));
    await scene.move([
      [3, start],
      [sends, () => call('send', runs().send(key, dice.pick(['a', 'b']), move, { id: `sent${dice.below(20)}` }))],
      [3, () => call('retry', runs().retry(key))],
      [1, cancel],
      [1, () => runs().pause().then(start).then(cancel).then(resume)],
      [
        1,
        () =>
          runs()
            .pause()
            .then(() => scene.topology.advance(3000))
            .then(cancel)
            .then(resume),
      ],
      [1, () => deploy(root)],
      [1, () => deploy(trees.changed(root))],
    ]);
    await passTime(dice.pick([1000, 3000]));
  }
  await deploy(root);
  for (const command of ending) {
    await trace.noteOutcome('flow', command, command === 'retry' ? runs().retry({}) : runs().cancel({}));
    await passTime(60_000);
  }
}

/** The handlers, which interpret a tree. */
class Code {
  readonly helpers;
  readonly #scene: Scene;
  readonly #kid: RunPlugin;
  readonly #job: RunPlugin;

  constructor(scene: Scene) {
    const { workflow, plugin } = scene.build;
    const settings = { concurrency: 100, retry: RETRY, timeoutMs: TIMEOUT_MS };
    const handle = async ({ data, id, redriveof }: CloudEvent, { attempt, signal }: Omit<Call, 'id'>) => ({
      reply: await this.#work(unchecked(data), { id: redriveof ?? id, attempt, signal }),
    });
    this.#scene = scene;
    this.#kid = workflow.defineWorkflow({
      name: 'kid',
      version: 1,
      retry: STEP_RETRY,
      run: ({ data }, context) => this.#visit(unchecked(data), context),
    });
    this.#job = workflow.defineJob({
      name: 'job',
      ...settings,
      run: ({ data }, call) => this.#work(unchecked(data), call),
    });
    this.helpers = [
      this.#kid,
      this.#job,
      plugin.defineHandler({ name: 'bank', ...settings, create: () => ({ handle }) }),
    ];
  }

  flowOf(tree: Tree): RunPlugin {
    return this.#scene.build.workflow.defineWorkflow({
      name: 'flow',
      version: 1,
      retry: STEP_RETRY,
      run: async (_, context) => {
        const data = await this.#visit({ owner: context.key, tree }, context);
        context.emit('announce', 'news', { type: 'ended', partitionkey: context.key, data });
        return data;
      },
    });
  }

  async #visit({ owner, tree }: Order, context: ProvidedContext): Promise<unknown> {
    if (!('parts' in tree)) {
      const value = await this.#ask(owner, tree, context);
      if (tree.hasBug) throw new Error(ownMessage('a bug'));
      context.show(tree.name);
      return value ?? null;
    }
    const parts = tree.parts.map((part) => () => this.#visit({ owner, tree: part }, context));
    if (tree.type === 'all') return await Promise.all(parts.map((part) => part()));
    if (tree.type === 'race') return (await context.race(Object.fromEntries(parts.entries()))).value;
    if (tree.type === 'list') return await context.map(parts, (part) => part(), { concurrency: 1 });
    const { StepError } = this.#scene.build.workflow;
    return await parts[0]?.().catch((error) => (error instanceof StepError ? parts[1]?.() : Promise.reject(error)));
  }

  async #ask(owner: string, leaf: Leaf, { step, call, child, sleep, waitFor }: ProvidedContext): Promise<unknown> {
    const { type, name, ms, root = { type, name, ms } } = leaf;
    const data = { owner, tree: root };
    const undo = (result: unknown): void => {
      this.#scene.trace.note(`${name} of ${owner}`, 'undo', result);
      if (result !== undefined && type === 'step') this.#scene.trace.note(`undos of ${owner}`, name);
    };
    if (type === 'sleep') return await sleep(name, ms);
    if (type === 'wait') return (await waitFor(name, { timeoutMs: 3 * ms }))?.data;
    if (type === 'call') return await call(name, 'bank', { type: name, partitionkey: `${name} of ${owner}`, data });
    if (type === 'job') return await child(name, this.#job, data, { undo });
    if (type === 'child') return await child(name, this.#kid, data, { undo, timeoutMs: ms });
    return await step(name, (attempt) => this.#work(data, attempt), { undo });
  }

  async #work({ owner, tree }: Order, { id, attempt, signal }: Call): Promise<string> {
    const { trace, seed, time } = this.#scene;
    const { name, ms } = unchecked<Leaf>(tree);
    const subject = `${name} of ${owner}`;
    trace.note(subject, 'call', trace.alias(subject, id), { attempt }, time);
    const dice = new Prng(100_000 * seed + 10 * ms + KEYS.indexOf(owner));
    // All work takes its own time, because either branch of a race may win a tie.
    await this.#scene.meet({ ...this.#scene.drawFate(subject, dice), takesMs: dice.between(1, 2500) }, signal);
    return subject;
  }
}

interface Call {
  readonly id: unknown;
  readonly attempt: number;
  readonly signal: AbortSignal;
}
