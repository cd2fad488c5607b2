/** Runs the bank (bank-program.ts) on one "machine", and knows what its backup has promised. */

import { fileURLToPath } from 'node:url';
import { CREDENTIALS } from '../interop/seaweedfs.ts';
import { eventually } from '../support/eventually.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import type { BankLine } from './bank-program.ts';

type Progress = Extract<BankLine, { type: 'progress' }>;

const PROGRAM = fileURLToPath(new URL('./bank-program.js', import.meta.url));

export class Bank extends ThreadkeeperProcess {
  hasEnded = false;

  constructor(ensemble: object, env: Readonly<Record<string, string>> = {}) {
    super([JSON.stringify(ensemble)], { main: PROGRAM, env: { ...CREDENTIALS, ...env } });
    void this.ended.then(() => {
      this.hasEnded = true;
    });
  }

  get progress(): readonly Progress[] {
    return this.#lines.filter((line) => line.type === 'progress');
  }

  /** The ids of those that it had at its start. */
  get transfers(): readonly string[] {
    return this.#lines.find((line) => line.type === 'books')?.transfers ?? [];
  }

  /** By account, the transfers that were acknowledged before the last safe moment that `status` has shown. */
  get promised(): readonly number[] {
    const { progress } = this;
    const safeAtMs = Math.max(0, ...progress.map((line) => line.safeAtMs ?? 0));
    return progress.findLast(({ atMs }) => atMs < safeAtMs)?.counts ?? [];
  }

  /** @returns its counts at the start @throws if its books are wrong, or lack transfers of `least` */
  async opens(least: readonly number[]): Promise<readonly number[]> {
    const { counts, faults } = await this.until(() => this.#lines.find((line) => line.type === 'books'));
    const lost = least.some((count, account) => (counts[account] ?? 0) < count) ? [`it has ${counts} of ${least}`] : [];
    if (faults.length + lost.length > 0) throw new Error(`${[...faults, ...lost].join('\n')}\n${this.stderr}`);
    return counts;
  }

  /** Resolves once the backup has a transfer from after this call. */
  async advances(): Promise<void> {
    const sum = (counts: readonly number[] = []): number => counts.reduce((all, count) => all + count, 0);
    const before = sum((await this.until(() => this.progress.at(-1))).counts);
    await this.until(() => sum(this.promised) > before);
  }

  async until<Value>(predicate: () => Value): Promise<NonNullable<Value>> {
    await eventually(() => this.hasEnded || predicate(), { withinMs: 90_000, everyMs: 25 }).catch(() => undefined);
    const value = predicate();
    if (!value) throw new Error(`never: ${predicate}\n${this.stdout.slice(-500)}\n${this.stderr.slice(-4000)}`);
    return value;
  }

  get #lines(): readonly BankLine[] {
    return this.stdout
      .split('\n')
      .slice(0, -1)
      .filter((line) => line.startsWith('{'))
      .map((line) => JSON.parse(line));
  }
}
