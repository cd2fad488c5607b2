/** What the selection learns from git. It needs no branch or remote, and works with less in a copy that lacks the history. */

import { spawnSync } from 'node:child_process';
import { type Durations, parseDurations, readDurations, TABLE } from '../support/durations.ts';

const CODE = ['.', ...['docs', '*.md', 'llms.txt', TABLE].map((path) => `:(exclude)${path}`)];

export class History {
  readonly #root: string;

  constructor(root: string) {
    this.#root = root;
  }

  head(): string | undefined {
    return this.#git('rev-parse', 'HEAD')?.trim();
  }

  /**
   * The table as it was at the last change of code. So you can record a run and commit the table, and that commit still selects the
   * files that you have just seen pass. The new table applies from the next change of code on.
   */
  durations(): Durations {
    const isCommitted = this.#git('status', '--porcelain', '--', ...CODE) === '';
    const commit = isCommitted ? this.#git('log', '-1', '--format=%H', '--', ...CODE)?.trim() : undefined;
    const text = commit ? this.#git('show', `${commit}:./${TABLE}`) : undefined;
    return text === undefined ? readDurations(this.#root) : parseDurations(text);
  }

  /** The test files that differ from `commit`. Undefined if this copy lacks that commit. */
  testsChangedSince(commit: string): string[] | undefined {
    const flags = ['--name-only', '--no-renames', '--relative=test/'];
    const differing = this.#git('diff', ...flags, `${commit}^{commit}`, '--')?.split('\n');
    return differing?.filter((name) => name.endsWith('.test.ts'));
  }

  #git(...args: readonly string[]): string | undefined {
    const { status, stdout } = spawnSync('git', args, { cwd: this.#root, encoding: 'utf8', maxBuffer: 1 << 28 });
    return status === 0 ? stdout : undefined;
  }
}
