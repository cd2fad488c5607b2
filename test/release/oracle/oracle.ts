/** Plays seeds on the release and on the change, and says how they differ. */

import { cpSync, existsSync, lstatSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { makeOnce } from '../../support/made-once.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { INTENDED_CHANGES } from '../intended-changes.ts';
import { describe, describeDefinition, differencesIn } from './comparison.ts';
import type { Observation } from './observations.ts';
import { type Plan, planOf } from './plan.ts';
import { PlayerProcess } from './player-process.ts';
import { BY_TIMING, type Seen } from './tolerances.ts';

/** What the release has seen in each half. */
type Halves = readonly [readonly Observation[], readonly Observation[]];

const [SEEN, DATA] = ['seen.json', 'data'];
const TOLERANCES = [...BY_TIMING, ...INTENDED_CHANGES.flatMap(({ oracle = [] }) => oracle)];

export class Oracle {
  /** How many observations of each kind the release has had. */
  readonly counts = new Map<Observation['kind'], number>();
  readonly #release: PlayerProcess;
  readonly #change: PlayerProcess;
  readonly #recordings: string | null;

  /**
   * Both builds are folders of built packages.
   * @param recordings  the folder in which the release's side of each seed lasts
   */
  constructor({ release, change }: { readonly release: string; readonly change: string }, recordings: string | null) {
    this.#release = new PlayerProcess(release);
    this.#change = new PlayerProcess(change);
    this.#recordings = recordings;
  }

  /** Make one call at a time. @returns the lines that describe the seed's failure, or none */
  async check(seed: number): Promise<string[]> {
    const plan = planOf(seed);
    const { path, remove } = makeTemporaryDirectory('oracle');
    process.once('exit', remove);
    try {
      const seen = await this.#play(plan, path);
      for (const { kind } of seen.release) this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
      const [first] = differencesIn(plan, seen, TOLERANCES);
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

  async #play(plan: Plan, path: string): Promise<Seen> {
    const [recording, folder] = [join(this.#recordings ?? path, String(plan.seed)), join(path, 'change')];
    await makeOnce(
      recording,
      () => existsSync(join(recording, SEEN)),
      () => this.#record(plan, join(path, 'release'), recording),
    );
    const release: Halves = JSON.parse(readFileSync(join(recording, SEEN), 'utf8'));
    if (plan.changesBuild) copyData(join(recording, DATA), folder);
    else mkdirSync(folder);
    const first = plan.changesBuild ? release[0] : await this.#change.play(plan, 0, folder);
    return { release: release.flat(), change: [...first, ...(await this.#change.play(plan, 1, folder))] };
  }

  async #record(plan: Plan, folder: string, recording: string): Promise<void> {
    rmSync(recording, { recursive: true, force: true });
    for (const one of [folder, recording]) mkdirSync(one);
    const first = await this.#release.play(plan, 0, folder);
    if (plan.changesBuild) copyData(folder, join(recording, DATA));
    const halves: Halves = [first, await this.#release.play(plan, 1, folder)];
    writeFileSync(join(recording, 'partial'), JSON.stringify(halves));
    renameSync(join(recording, 'partial'), join(recording, SEEN));
  }
}

/** A killed process leaves its socket. */
function copyData(from: string, to: string): void {
  cpSync(from, to, { recursive: true, filter: (path) => !lstatSync(path).isSocket() });
}
