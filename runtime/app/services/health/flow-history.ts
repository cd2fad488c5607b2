/**
 * The last hour of the pipelines, for the page's charts: one sample every five seconds, in memory.
 *
 * All pipelines count towards the total. The first `PIPELINES_MAX` also have a history of their own, of 12 KiB each.
 */

import type { PipelineStatus, TasksStatus } from '../../../pipelines/base/pipeline-status.ts';

export const SAMPLE_MS = 5000;
export const SAMPLES_MAX = 720;
export const PIPELINES_MAX = 256;

const MEASURES = ['handled', 'failed', 'waiting', 'callMs'] as const;
type Measure = (typeof MEASURES)[number];

/**
 * Oldest first; null where a value is unknown. `handled` and `failed` (attempts) are per second, `waiting` is that of `work`, and `callMs`
 * the mean duration of the calls that ended since the sample before.
 */
export type FlowSeries = { readonly [Name in Measure]: readonly (number | null)[] } & {
  /** How long ago each sample was taken. Unlike times of day, these stay in order when the clock is set. */
  readonly agesMs: readonly number[];
};

export type FlowCounts = Pick<
  PipelineStatus,
  'name' | 'handled' | 'retried' | 'deadLetters' | 'skipped' | 'calls' | 'callsMs'
> & { readonly waiting: number | null; readonly tasks?: Pick<TasksStatus, 'retried' | 'failed' | 'calls' | 'callsMs'> };

/** What happened between two samples. */
interface Change {
  readonly handled: number;
  readonly failed: number;
  readonly calls: number;
  readonly callsMs: number;
  readonly waiting: number;
}

export class FlowHistory {
  readonly #timesMs = new Float64Array(SAMPLES_MAX);
  readonly #total = newRing();
  readonly #rings = new Map<string, Float32Array>();
  #last: { readonly elapsedMs: number; readonly counts: ReadonlyMap<string, FlowCounts> } | null = null;
  #count = 0;

  /** The first call only sets the baseline. @param elapsedMs  of a clock that never goes back */
  add(flows: readonly FlowCounts[], elapsedMs: number): void {
    const last = this.#last;
    const counts = new Map(flows.map((flow) => [flow.name, flow]));
    this.#last = { elapsedMs, counts };
    if (last === null || elapsedMs <= last.elapsedMs) return;
    const slot = this.#count++ % SAMPLES_MAX;
    this.#timesMs[slot] = elapsedMs;
    const write = (ring: Float32Array | undefined, { handled, failed, waiting, calls, callsMs }: Change): void => {
      const seconds = (elapsedMs - last.elapsedMs) / 1000;
      ring?.set([handled / seconds, failed / seconds, waiting, callsMs / calls], slot * MEASURES.length);
    };
    for (const name of this.#rings.keys()) if (!counts.has(name)) this.#rings.delete(name);
    const changes = flows.map((flow) => {
      if (!this.#rings.has(flow.name) && this.#rings.size < PIPELINES_MAX) this.#rings.set(flow.name, newRing());
      const change = changeOf(flow, last.counts.get(flow.name));
      write(this.#rings.get(flow.name), change);
      return change;
    });
    write(this.#total, sumOf(changes));
  }

  /** @param pipeline  null: all together */
  series(pipeline: string | null, elapsedMs: number, samples = SAMPLES_MAX): FlowSeries {
    const ring = pipeline === null ? this.#total : this.#rings.get(pipeline);
    const length = ring === undefined ? 0 : Math.min(this.#count, samples, SAMPLES_MAX);
    const slots = Array.from({ length }, (_, index) => (this.#count - length + index) % SAMPLES_MAX);
    const valuesOf = (measure: Measure) =>
      slots.map((slot) => {
        const value = ring?.[slot * MEASURES.length + MEASURES.indexOf(measure)] ?? Number.NaN;
        return Number.isFinite(value) ? Math.round(value * 1000) / 1000 : null;
      });
    return {
      agesMs: slots.map((slot) => elapsedMs - (this.#timesMs[slot] ?? 0)),
      handled: valuesOf('handled'),
      failed: valuesOf('failed'),
      waiting: valuesOf('waiting'),
      callMs: valuesOf('callMs'),
    };
  }
}

function newRing(): Float32Array {
  return new Float32Array(SAMPLES_MAX * MEASURES.length).fill(Number.NaN);
}

/** Counters start again if a pipeline is removed and added between two samples. */
function changeOf(now: FlowCounts, before: FlowCounts | undefined): Change {
  const since = (name: Exclude<keyof FlowCounts, 'name' | 'waiting' | 'tasks'>): number =>
    Math.max(0, now[name] - (before?.[name] ?? 0));
  const ofTasks = (name: keyof NonNullable<FlowCounts['tasks']>): number =>
    Math.max(0, (now.tasks?.[name] ?? 0) - (before?.tasks?.[name] ?? 0));
  // The instant calls between steps would dilute the mean.
  const ofCalls = ofTasks('callsMs') > since('callsMs') ? ofTasks : since;
  return {
    handled: since('handled'),
    failed: since('retried') + since('deadLetters') + since('skipped') + ofTasks('retried') + ofTasks('failed'),
    calls: ofCalls('calls'),
    callsMs: ofCalls('callsMs'),
    waiting: now.waiting ?? Number.NaN,
  };
}

function sumOf(changes: readonly Change[]): Change {
  const sum = (name: keyof Change): number => changes.reduce((all, change) => all + (change[name] || 0), 0);
  return {
    handled: sum('handled'),
    failed: sum('failed'),
    calls: sum('calls'),
    callsMs: sum('callsMs'),
    waiting: sum('waiting'),
  };
}
