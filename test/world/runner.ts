/** Plays one story after another, and prints what fails. The command (run.ts) and the soak share it. */

import { relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { setFlagsFromString } from 'node:v8';
import { describeLeniency, type Leniency } from './auditor/leniency.ts';
import type { Story } from './contracts.ts';
import { FAMILIES, type Family } from './families.ts';
import { pairOf } from './play.ts';
import { Player } from './player.ts';
import { shrink } from './shrink.ts';
import { kindOf, partOf } from './story.ts';
import { SITES } from './tables.ts';

const COMMAND = `node ${relative('.', fileURLToPath(new URL('./run.js', import.meta.url)))}`;
const PROGRESS_MS = 60_000;
const SEEDS_SHOWN = 8;

export interface RunnerOptions {
  /** How often a failing story may be played to shrink it. */
  readonly playsMax: number;
  /** Default: the app without streams. */
  readonly family?: Family;
  readonly trace?: boolean | undefined;
  readonly twice?: boolean | undefined;
}

export interface Range {
  readonly from: number;
  /** In place of those that begin at `from`. */
  readonly seeds?: readonly number[] | undefined;
  readonly count?: number;
  readonly seconds?: number;
  readonly site?: string | undefined;
  readonly goesOn?: boolean | undefined;
}

export class Runner {
  readonly #options: RunnerOptions;
  readonly #family: Family;
  readonly #player = new Player();
  readonly #seedsByCause = new Map<string, number[]>();
  readonly #reached = new Set<string>();
  readonly #leniencies: Leniency[] = [];
  readonly #totals = { seeds: 0, failed: 0, first: Number.NaN, last: Number.NaN, worldMs: 0, tasks: 0 };

  constructor(options: RunnerOptions) {
    this.#options = options;
    this.#family = options.family ?? FAMILIES.app;
    // Each simulated thread has its own classes, so optimized code is soon thrown away. Making it took a third of the time.
    setFlagsFromString('--no-opt');
  }

  /**
   * @param flags  those of the command that picks this story
   * @returns whether it has passed
   */
  async runOne(story: Story, flags: string): Promise<boolean> {
    await this.#play(story, flags);
    await this.#player.close();
    this.#printTotals();
    console.log(describeLeniency(this.#leniencies).join('\n'));
    return this.#totals.failed === 0;
  }

  /** Ctrl-C ends the process, after the summary. @returns whether all have passed */
  async runMany({ from, seeds, count = Infinity, seconds = Infinity, site, goesOn }: Range): Promise<boolean> {
    const [totals, endMs] = [this.#totals, Date.now() + 1000 * seconds];
    const interrupt = (signal: NodeJS.Signals): void => {
      this.#printSummary(site);
      process.kill(process.pid, signal);
    };
    process.once('SIGINT', interrupt).once('SIGTERM', interrupt);
    const progress = setInterval(() => this.#printTotals(), PROGRESS_MS);
    for (const seed of seeds ?? numbersFrom(from)) {
      if (totals.seeds >= count || Date.now() >= endMs || (totals.failed > 0 && !goesOn)) break;
      const story = this.#family.storyOf(seed);
      if (site === undefined || story.mix.site === site) await this.#play(story, `--seed ${seed}`);
    }
    clearInterval(progress);
    process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
    await this.#player.close();
    this.#printSummary(site);
    return totals.failed === 0;
  }

  async #play(story: Story, flags: string): Promise<void> {
    const [{ trace, twice }, totals, { seed }] = [this.#options, this.#totals, story];
    const { failure, digest, pairs, kinds, leniency, worldMs, tasks } = await this.#player.play(
      story,
      trace ? console.log : undefined,
    );
    const differs = twice && (await this.#player.play(story)).digest !== digest;
    const cause = differs ? 'a second play differs' : failure?.rule;
    for (const name of [...kinds, ...pairs]) this.#reached.add(name);
    if (leniency !== undefined) this.#leniencies.push(leniency);
    if (totals.seeds++ === 0) totals.first = seed;
    totals.last = seed;
    totals.worldMs += worldMs;
    totals.tasks += tasks;
    if (cause === undefined) return;
    totals.failed += 1;
    const before = this.#seedsByCause.get(cause) ?? [];
    this.#seedsByCause.set(cause, [...before, seed]);
    // One rule can find different faults, so each is printed.
    console.log(`seed ${seed} (${story.mix.site}) FAILED: ${differs ? cause : failure?.message}`);
    if (!differs && before.length === 0)
      await this.#printReplay(story, cause, [COMMAND, ...this.#family.flags, flags].join(' '));
  }

  async #printReplay(story: Story, rule: string, command: string): Promise<void> {
    const { playsMax } = this.#options;
    if (playsMax === 0) return console.log(`To see its story, or to shrink it: ${command} --trace, or --shrink 100`);
    console.log(`Shrinking its story, in at most ${playsMax} plays`);
    const fails = async (some: readonly number[]) =>
      (await this.#player.play(partOf(story, some))).failure?.rule === rule;
    const kept = await shrink(story.steps.length, fails, playsMax);
    console.log(`It also fails with ${kept.length} of its ${story.steps.length} steps:`);
    for (const { kind, afterMs, args } of partOf(story, kept).steps)
      console.log(`  after ${afterMs} ms: ${kind} ${JSON.stringify(args)}`);
    console.log(`To replay that: ${command} --steps=${kept.join(',')} --trace`);
  }

  #printTotals(): void {
    const { seeds, failed, first, last, worldMs, tasks } = this.#totals;
    if (seeds === 0) return console.log('No seed has ended yet');
    const { user, system } = process.cpuUsage();
    const cost = `${Math.round(worldMs / 60_000)} simulated minutes, ${tasks} tasks, ${((user + system) / 1e6).toFixed(1)} s of processor`;
    console.log(`${seeds - failed} of ${seeds} seeds passed, from ${first} to ${last}: ${cost}`);
  }

  #printSummary(site: string | undefined): void {
    this.#printTotals();
    for (const [cause, seeds] of this.#seedsByCause)
      console.log(`  ${seeds.length} × ${cause}: ${seeds.slice(0, SEEDS_SHOWN).join(' ')}`);
    console.log(describeLeniency(this.#leniencies).join('\n'));
    const unreached = this.#family.kinds.filter((kind) => !this.#reached.has(kind));
    console.log(`Steps that no seed has reached: ${unreached.join(', ') || 'none'}`);
    const lines = missingPairs(this.#family, site === undefined ? Object.keys(SITES) : [site], this.#reached);
    console.log(`Pairs of operation and fault that no seed has reached:${lines.length === 0 ? ' none' : ''}`);
    for (const line of lines) console.log(`  ${line}`);
  }
}

function* numbersFrom(first: number): Iterable<number> {
  for (let number = first; ; number += 1) yield number;
}

/** A line for each operation, with the faults that it has not met. */
function missingPairs({ kinds }: Family, sites: readonly string[], reached: ReadonlySet<string>): string[] {
  const kindsAt = (site: string, type: string): string[] =>
    kinds.filter((name) => kindOf(name).type === type && (kindOf(name).sites?.includes(site) ?? true));
  const operations = new Set(sites.flatMap((site) => kindsAt(site, 'operation')));
  return [...operations].flatMap((operation) => {
    const own = sites.filter((site) => kindsAt(site, 'operation').includes(operation));
    const faults = new Set(own.flatMap((site) => kindsAt(site, 'fault')));
    const missing = [...faults].filter((fault) => !reached.has(pairOf(operation, fault)));
    return missing.length === 0 ? [] : pairOf(operation, missing.join(', '));
  });
}
