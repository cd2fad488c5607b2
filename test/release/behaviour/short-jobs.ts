/** A queue whose jobs take a few milliseconds, on a topology that treats them as an app does: they can run before they are stored. */

import type { JobContext, RunPhase } from 'threadkeeper/workflow';
import { collect } from '../../support/collect.ts';
import { unchecked } from '../../support/unchecked.ts';
import { RETRY, type Scene } from './scene.ts';
import { errorOf, ownMessage } from './trace.ts';

const SHORT_MS = 4;
/** Longer than a job may run without being stored. */
export const LONG_MS = 1200;
const TIMEOUT_MS = 1500;

/** What a job may do in its first attempt. */
const DEEDS = {
  throw: () => Promise.reject(new TypeError(ownMessage('thrown'))),
  refusal: ({ build }) => Promise.reject(new build.plugin.NonRetryableError(ownMessage('refused'))),
  'retry later': ({ build }) => Promise.reject(new build.plugin.RetryLaterError(ownMessage('later'), 730)),
  write: (_, { write }) => write('chunk'),
  checkpoint: (_, { checkpoint }) => checkpoint('half').then(() => Promise.reject(new Error(ownMessage('halfway')))),
  'long call': ({ clock }, { signal }) => clock.wait(LONG_MS, signal),
  timeout: ({ clock }, { signal }) => clock.wait(2 * TIMEOUT_MS, signal),
} satisfies Record<string, (scene: Scene, context: JobContext) => unknown>;

export type Deed = keyof typeof DEEDS;
export const DEED_NAMES = Object.keys(DEEDS) as Deed[];

export interface Work {
  readonly name: string;
  readonly deed?: Deed | undefined;
  readonly isInstant?: boolean;
}

/** Keys have the form `group/name`. One job runs at a time, so the order within a group is compared too. */
export class ShortJobs {
  /** The latest context of each key that has begun. */
  readonly contexts = new Map<string, JobContext>();
  /** Called as the last thing in `run`. */
  onEnd: (key: string) => void = () => {};
  readonly #scene: Scene;
  readonly #job;

  constructor(scene: Scene, retry = RETRY) {
    this.#scene = scene;
    this.#job = scene.build.workflow.defineJob({
      name: 'job',
      concurrency: 1,
      retry,
      timeoutMs: TIMEOUT_MS,
      run: ({ data }, context) => this.#run(unchecked(data), context).finally(() => this.onEnd(context.key)),
      onFailure: (error, { partitionkey }) => scene.trace.note(String(partitionkey), 'onFailure', errorOf(error)),
    });
  }

  get handle() {
    return this.#scene.build.workflow.runsOf(this.#scene.topology, this.#job);
  }

  /** Only even seeds have a plugin, because its taps may change which way a job takes. */
  async open(): Promise<void> {
    const scene = this.#scene;
    // On a virtual clock, each job is stored before it runs.
    Object.defineProperty(scene.clock, 'isVirtual', { value: false });
    await scene.restart({ handlers: [this.#job], plugins: scene.seed % 2 === 0 ? [observerOf(scene)] : [] });
  }

  async noteList(group: string, phases: readonly (RunPhase | undefined)[] = [undefined]): Promise<void> {
    for (const phase of phases) {
      const runs = await collect(this.handle.list({ prefix: `${group}/`, phase }));
      this.#scene.trace.note(
        `${group}, lists`,
        phase ?? 'all',
        ...runs.map(({ key, run }) => `${key.split('/')[1]}:${run.phase}`),
      );
    }
  }

  async #run({ name, deed, isInstant }: Work, context: JobContext): Promise<string> {
    const scene = this.#scene;
    const { key, id, attempt, resumed, signal } = context;
    this.contexts.set(key, context);
    scene.trace.note(`${key.split('/')[0]}, order`, name);
    scene.trace.note(key, 'run', name, scene.trace.alias(key, id), { attempt, resumed });
    try {
      if (!isInstant) await scene.clock.wait(SHORT_MS, signal);
      if (deed !== undefined && scene.count(`${key} ${name}`) === 1) await DEEDS[deed](scene, context);
      return name;
    } finally {
      if (signal.aborted) scene.trace.note(key, 'aborted', errorOf(signal.reason));
    }
  }
}

function observerOf({ build, trace }: Scene) {
  return build.plugin.definePlugin({
    name: 'observer',
    apply({ hooks }) {
      hooks.attempting.tap(({ key, kind, attempt }) => trace.note(`${key}, attempts`, kind, attempt));
      hooks.attempted.tap(({ key, kind, attempt, outcome }) => trace.note(`${key}, attempts`, kind, attempt, outcome));
      hooks.problem.tap(({ key, error }) => trace.note(`${key}, problems`, errorOf(error)));
      for (const name of ['handling', 'handled'] as const) {
        hooks[name].tap((events) => {
          for (const { partitionkey, type } of events) trace.note(`${partitionkey}, ${name}`, type);
        });
      }
    },
  });
}
