/** Plays the same seeds on two builds, each in its own process, and finds the subjects of which a user has seen something else. */

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { Play } from './programs.ts';
import type { Lines, Subjects } from './trace.ts';

/** For a seed that hangs. Most take a fraction of a second. */
const PLAY_MAX_MS = 300_000;
const SHOWN_LINES = 6;

export interface Difference extends Play {
  readonly subject: string;
  readonly before: Lines;
  readonly after: Lines;
}

export class Comparison {
  /** How many lines the release's traces have had. */
  lineCount = 0;
  readonly #players: readonly Player[];

  /** Both are folders of built packages. */
  constructor(release: string, change: string) {
    this.#players = [new Player(release), new Player(change)];
  }

  /** Make one call at a time. @throws if the program throws or hangs on either build */
  async differencesIn(play: Play): Promise<Difference[]> {
    const playing = this.#players.map((player) => player.traceOf(play));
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

class Player {
  readonly #root: string;
  #running: { readonly child: ChildProcess; readonly ended: Promise<unknown> } | undefined;
  #errors = '';

  constructor(root: string) {
    this.#root = root;
  }

  async traceOf(play: Play): Promise<Subjects> {
    this.#running ??= this.#start();
    const { child, ended } = this.#running;
    this.#errors = '';
    child.send(play);
    const answered = once(child, 'message', { signal: AbortSignal.timeout(PLAY_MAX_MS) });
    const [answer] = await Promise.race([answered.catch(() => ['hangs']), ended.then(() => ['fails'])]);
    if (typeof answer !== 'string') return answer;
    await this.close();
    throw new Error(`seed ${play.seed} ${answer} on ${this.#root}\n${this.#errors.slice(-2000)}`);
  }

  async close(): Promise<void> {
    this.#running?.child.kill('SIGKILL');
    await this.#running?.ended;
    this.#running = undefined;
  }

  #start() {
    const child = fork(join(import.meta.dirname, 'player.js'), [this.#root], {
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    child.stderr?.on('data', (text) => (this.#errors += text));
    return { child, ended: once(child, 'close') };
  }
}
