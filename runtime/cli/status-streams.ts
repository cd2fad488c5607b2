/** The part of `threadkeeper status` for a pipeline with operators: a table of its steps, and one of its event time. */

import type {
  CallCounts,
  PartitionTime,
  StateSize,
  StepStatus,
  ThreadStatus,
} from '../../core/events/operators/stream-status.ts';
import type { Stream } from '../app/services/health/stream-flows.ts';
import { formatTable } from './base/printing.ts';

const TIMES_MAX = 12;

export function formatStream({
  name,
  steps,
  eventTime = [],
  threads = [],
}: Stream & { readonly name: string }): readonly string[] {
  if (steps === undefined) return [];
  const heads = [`steps of ${name}`, 'in', 'out', 'discarded', 'state'];
  return ['', formatTable(heads, steps.map(stepRow)), ...formatThreads(name, threads), ...formatTimes(name, eventTime)];
}

function formatThreads(name: string, threads: readonly ThreadStatus[]): readonly string[] {
  const rows = threads.map(({ thread, partitions, busyMs }) => [
    `thread ${thread}`,
    partitions.join(', ') || '-',
    `${(busyMs / 1000).toFixed(1)} s`,
  ]);
  return rows.length === 0 ? [] : ['', formatTable([`threads of ${name}`, 'partitions', 'busy'], rows)];
}

function stepRow(step: StepStatus, at: number, all: readonly StepStatus[]): readonly string[] {
  const { name, topic, after, discarded, state, calls } = step;
  const isNext = after.length === 0 || (after.length === 1 && after[0] === all[at - 1]?.name);
  const label = [name, topic ?? [], isNext ? [] : `(after ${after.join(', ')})`].flat().join(' ');
  const causes = Object.entries(discarded).map(([cause, count]) => `${count} ${cause}`);
  return [
    label,
    String(step.in),
    String(step.out),
    causes.join(', ') || '0',
    calls ? formatCalls(calls) : formatState(state),
  ];
}

function formatCalls({ running, slots, retrying, retried, calls, totalMs }: CallCounts): string {
  const retries = retrying + retried === 0 ? '' : `, ${retrying} retrying, ${retried} retried`;
  return `${running} of ${slots} calls${retries}${calls === 0 ? '' : `, ${Math.round(totalMs / calls)} ms each`}`;
}

function formatState(state: StateSize | null | undefined): string {
  if (state == null) return state === null ? 'not loaded' : '-';
  const { entries, bytes } = state;
  const inMemory = bytes === 0 ? '' : `, ${Math.ceil(bytes / 1024)} KiB in memory`;
  return `${entries} ${entries === 1 ? 'entry' : 'entries'}${inMemory}`;
}

function formatTimes(name: string, all: readonly PartitionTime[]): readonly string[] {
  const begun = all.filter(({ newestMs, watermarkMs }) => newestMs !== null || watermarkMs !== null);
  if (begun.length === 0) return [];
  const shown = new Set(begun.toSorted(byInterest).slice(0, TIMES_MAX));
  const hasSeveralClocks = new Set(all.map(({ operator }) => operator)).size > 1;
  const rows = begun
    .filter((time) => shown.has(time))
    .map((time) => [
      `partition ${time.partition}${hasSeveralClocks ? `, ${time.operator}` : ''}`,
      formatTime(time.watermarkMs),
      formatTime(time.newestMs),
      time.nextCloseMs === null ? '-' : `${formatTime(time.nextCloseMs)} (${time.nextStep})`,
      `${time.cause ?? '-'}${time.idleCloseAtMs === null ? '' : `, which closes it at ${formatTime(time.idleCloseAtMs)}`}`,
    ]);
  const more = begun.length - shown.size;
  return [
    '',
    formatTable([`time of ${name}`, 'watermark', 'newest event', 'next close', 'held because'], rows),
    ...(more === 0 ? [] : [`and ${more} more, which --json lists`]),
  ];
}

/** Those that are held come first, and then those whose next result is the oldest. */
function byInterest(a: PartitionTime, b: PartitionTime): number {
  const rankOf = ({ heldBy }: PartitionTime): number => (heldBy === null ? 2 : Number(heldBy === 'events'));
  return rankOf(a) - rankOf(b) || (a.nextCloseMs ?? 0) - (b.nextCloseMs ?? 0);
}

function formatTime(ms: number | null): string {
  return ms === null ? '-' : new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z');
}
