/** Plays seeds on the release and on the change, each in a process that lasts, and says how they differ. */

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { describe, describeDefinition, differencesIn, type Seen } from './comparison.ts';
import { INTENDED } from './intended.ts';
import type { Observation } from './observations.ts';
import { type Plan, planOf } from './plan.ts';
import type { Order } from './player.ts';

/** For a seed that hangs. A half usually takes a second or two. */
const HALF_MAX_MS = 300_000;
const LOG_CHARS = 2000;
/** Little code gets hot here, so the optimizer and the collector's threads cost more than they save. */
const PLAYER_FLAGS = ['--no-opt', '--single-threaded-gc'];

export class Oracle {
  /** How many observations of each kind the release has had. */
  readonly counts = new Map<Observation['kind'], number>();
  readonly #release: Player;
  readonly #change: Player;

  /** Both are folders of built packages. */
  constructor({ release, change }: { readonly release: string; readonly change: string }) {
    this.#release = new Player(release);
    this.#change = new Player(change);
  }

  /** Make one call at a time. @returns the lines that describe the seed's failure, or none */
  async check(seed: number): Promise<string[]> {
    const plan = planOf(seed);
    const { path, remove } = makeTemporaryDirectory('oracle');
    process.once('exit', remove);
    try {
      const seen = await this.#play(plan, path);
      for (const { kind } of seen.release) this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
      const [first] = differencesIn(plan, seen, INTENDED);
      return first === undefined ? [] : describe(plan, first);
    } catch (error) {
      return [...plan.definitions.flatMap((one) => describeDefinition(plan, one)), ...String(error).split('\n')];
    } finally {
      process.off('exit', remove);
      remove();
    }
  }

  async close(): Promise<void> {
    await Promise.all([this.#release.close(), this.#change.close()]);
  }

  async #play({ seed, changesBuild }: Plan, path: string): Promise<Seen> {
    const [old, now] = [join(path, 'release'), join(path, 'change')];
    for (const folder of [old, now]) mkdirSync(folder);
    const shared = changesBuild ? await this.#release.play({ seed, half: 0, folder: old }) : null;
    if (shared !== null) cpSync(old, now, { recursive: true });
    const seenBy = async (player: Player, folder: string) => [
      ...(shared ?? (await player.play({ seed, half: 0, folder }))),
      ...(await player.play({ seed, half: 1, folder })),
    ];
    const playing = [seenBy(this.#release, old), seenBy(this.#change, now)] as const;
    await Promise.allSettled(playing);
    const [release, change] = await Promise.all(playing);
    return { release, change };
  }
}

class Player {
  readonly #root: string;
  #running: { readonly child: ChildProcess; readonly ended: Promise<unknown> } | undefined;
  #log = '';

  constructor(root: string) {
    this.#root = root;
  }

  /** @throws if the app fails or hangs */
  async play(order: Order): Promise<readonly Observation[]> {
    this.#running ??= this.#start();
    const { child, ended } = this.#running;
    this.#log = '';
    child.send(order);
    const answered = once(child, 'message', { signal: AbortSignal.timeout(HALF_MAX_MS) });
    const [answer] = await Promise.race([answered.catch(() => ['hangs']), ended.then(() => ['fails'])]);
    if (typeof answer !== 'string') return answer;
    await this.close();
    throw new Error(`half ${order.half + 1} ${answer} on ${this.#root}. Its log ends with:\n${this.#log}`);
  }

  async close(): Promise<void> {
    this.#running?.child.kill('SIGKILL');
    await this.#running?.ended;
    this.#running = undefined;
  }

  #start() {
    const child = fork(join(import.meta.dirname, 'player.js'), [this.#root], {
      execArgv: PLAYER_FLAGS,
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    child.stderr?.on('data', (text) => (this.#log = (this.#log + text).slice(-LOG_CHARS)));
    return { child, ended: once(child, 'close') };
  }
}
