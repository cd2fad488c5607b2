/** Decides what the log says of bad findings: one line when a finding has lasted for a minute, and one when it has ended. */

import { bySubject, type Finding, problemText, spanText } from './finding.ts';

const LOG_AFTER_MS = 60_000;

interface OpenFinding {
  readonly name: string;
  readonly sinceMs: number;
  isLogged: boolean;
}

export class FindingLog {
  readonly #open = new Map<string, OpenFinding>();

  /** Takes all current findings. @returns the lines to log */
  update(findings: readonly Finding[], elapsedMs: number): readonly string[] {
    const bad = bySubject(findings.filter(({ level }) => level === 'bad'));
    const lines: string[] = [];
    for (const [subject, { name, sinceMs, isLogged }] of this.#open) {
      if (bad.has(subject)) continue;
      this.#open.delete(subject);
      if (isLogged) lines.push(`finding ${name} has ended after ${spanText(elapsedMs - sinceMs)}`);
    }
    for (const [subject, one] of bad) {
      const name = one.pipeline === undefined ? one.code : `${one.code} of ${one.pipeline}`;
      const open = this.#open.getOrInsertComputed(subject, () => ({ name, sinceMs: elapsedMs, isLogged: false }));
      if (open.isLogged || elapsedMs - open.sinceMs < LOG_AFTER_MS) continue;
      open.isLogged = true;
      lines.push(`finding ${one.code}: ${problemText(one)}. ${one.advice}`);
    }
    return lines;
  }
}
