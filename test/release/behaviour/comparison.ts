/** Plays the same seeds on two builds, each in its own process, and finds the subjects of which a user has seen something else. */

import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { BuildProcess } from '../../support/build-process.ts';
import type { Play } from './programs.ts';
import type { Lines, Subjects } from './trace.ts';

const PLAYER = join(import.meta.dirname, 'player.js');
const SHOWN_LINES = 6;

export interface Difference extends Play {
  readonly subject: string;
  readonly before: Lines;
  readonly after: Lines;
}

export class Comparison {
  /** How many lines the release's traces have had. */
  lineCount = 0;
  readonly #players: readonly BuildProcess<Play, Subjects>[];

  /** Both are folders of built packages. */
  constructor(release: string, change: string) {
    this.#players = [new BuildProcess(PLAYER, release), new BuildProcess(PLAYER, change)];
  }

  /** Make one call at a time. @throws if the program throws or hangs on either build */
  async differencesIn(play: Play): Promise<Difference[]> {
    const playing = this.#players.map((player) => player.ask(play, `seed ${play.seed}`));
    await Promise.allSettled(playing);
    const [old = {}, now = {}] = await Promise.all(playing);
    this.lineCount += Object.values(old).flat().length;
    return Object.keys({ ...old, ...now })
      .map((subject) => ({ ...play, subject, before: old[subject] ?? [], after: now[subject] ?? [] }))
      .filter(({ before, after }) => !isDeepStrictEqual(before, after));
  }

  async close(): Promise<void> {
    await Promise.all(this.#players.map((player) => player.close()));
  }
}

/** The lines around the first one that differs. */
export function describe({ seed, subject, before, after }: Difference): string[] {
  const first = [...before, null].findIndex((line, at) => line !== after[at]);
  const rest = (lines: Lines) => (lines.length > first ? lines.slice(first, first + SHOWN_LINES) : ['(nothing more)']);
  return [
    `seed ${seed}, ${subject}:`,
    ...before.slice(Math.max(0, first - SHOWN_LINES), first).map((line) => `  both     ${line}`),
    ...rest(before).map((line) => `  release  ${line}`),
    ...rest(after).map((line) => `  change   ${line}`),
  ];
}
