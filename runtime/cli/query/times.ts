/** `--since` and `--until`. They select events by their time, and windows by their start. */

import { writtenName } from '../../../core/kit/sql/columns.ts';
import { UsageError } from '../base/asking.ts';
import { printable } from '../base/printing.ts';
import type { NamedSource } from './names.ts';

export interface GivenTime {
  /** Without a zone, it is in UTC. */
  readonly ms: number;
  /** An age as a time, and otherwise as it was typed: a history has its own zone. */
  readonly text: string;
}

export interface Times {
  readonly since?: GivenTime | undefined;
  readonly until?: GivenTime | undefined;
}

/** A table has only its present rows. You may still join it with a part of a topic. @throws UsageError */
export function checkTimesApply({ since, until }: Times, sources: readonly NamedSource[]): void {
  const whole = sources.filter(({ kind }) => kind !== 'topic' && kind !== 'history');
  if ((since ?? until) === undefined || whole.length === 0) return;
  const names = whole.map(({ sqlName }) => writtenName(sqlName)).join(' and ');
  const rule = '--since and --until apply only to topics and histories';
  if (whole.length === sources.length)
    throw new UsageError(`${rule}, and not to ${names}. Select its rows with "where"`);
  console.error(printable(`threadkeeper: ${rule}, so you get all rows of ${names}`));
}
