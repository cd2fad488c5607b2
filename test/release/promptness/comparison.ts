/** Plays a live program on two builds, and finds the results that the change has long after the release. */

import { join } from 'node:path';
import { BuildProcess } from '../../support/build-process.ts';
import { type Delay, findDelays, type Timeline } from './delays.ts';
import type { LiveOrder } from './player.ts';
import type { LiveName } from './programs.ts';

const PLAYER = join(import.meta.dirname, 'player.js');

export interface Outcome {
  readonly delays: readonly Delay[];
  /** How many results the release has. */
  readonly count: number;
}

export class LiveComparison {
  readonly #release: BuildProcess<LiveOrder, Timeline>;
  readonly #change: BuildProcess<LiveOrder, Timeline>;

  /** Both are folders of built packages. */
  constructor(release: string, change: string) {
    this.#release = new BuildProcess(PLAYER, release);
    this.#change = new BuildProcess(PLAYER, change);
  }

  /** Make one call at a time. @throws if the program throws or hangs on either build, or has no result on the release */
  async play(program: LiveName): Promise<Outcome> {
    const playing = [this.#release.ask({ program }, program), this.#change.ask({ program }, program)] as const;
    await Promise.allSettled(playing);
    const [before, after] = await Promise.all(playing);
    if (before.arrivals.length === 0) throw new Error(`${program} has no result on the release`);
    return { delays: findDelays(before, after), count: before.arrivals.length };
  }

  async close(): Promise<void> {
    await Promise.all([this.#release.close(), this.#change.close()]);
  }
}
