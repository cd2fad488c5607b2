/**
 * Samples the pipelines for their history, from the start of the page's server, or from the first visit of a mounted page.
 *
 * A lag may need a broker that is away, which is when you need the page most. So each pipeline has at most one request for it under
 * way, and a lag that does not come in time is unknown.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { isReader } from '../../../../core/events/plan/config-shape.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import type { ReadBudget } from '../../../events/topics.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import type { Log } from '../../../kit/logger.ts';
import { idleTimer, within } from '../../../kit/race-abort.ts';
import type { PipelineStatus } from '../../../pipelines/base/pipeline-status.ts';
import { FlowHistory, SAMPLE_MS } from './flow-history.ts';
import type { PipelinesHost } from './pipelines-host.ts';

const LAG_WITHIN_MS = 1500;
/** Read from the log to tell events from other offsets in backlogs, for all pipelines together. */
const COUNT_BYTES = 4 << 20;

interface Lag {
  readonly offsets: number;
  /** Those without an event, such as the ends of transactions. */
  readonly gaps: number;
}

export class FlowSampler {
  readonly history = new FlowHistory();
  /** The same, but a queue counts its jobs or steps. */
  readonly progress = new FlowHistory();
  readonly #asking = new Map<string, Promise<Lag | null>>();
  #gaps: ReadonlyMap<string, number> = new Map();
  readonly #closing = new AbortController();
  readonly #log: Log;
  #running: Promise<void> | null = null;

  constructor(log: Log) {
    this.#log = log;
  }

  /** Idempotent. */
  start(host: PipelinesHost): void {
    this.#running ??= this.#run(host);
  }

  /** Never rejects. */
  async #run(host: PipelinesHost): Promise<void> {
    const { signal } = this.#closing;
    let hasFailed = false;
    while (!signal.aborted) {
      try {
        await this.#sample(host);
        hasFailed = false;
      } catch (error) {
        if (!hasFailed && !signal.aborted) this.#log('warn', `page: the charts lack a sample: ${messageOf(error)}`);
        hasFailed = true;
      }
      await pause(SAMPLE_MS, undefined, { signal, ref: false }).catch(() => undefined); // closed
    }
  }

  async #sample(host: PipelinesHost): Promise<void> {
    await this.lags(host);
    const readers =
      pipelinesOf(host)
        ?.status()
        .pipelines.filter(({ slots }) => slots > 0) ?? [];
    const flows = readers.map((flow) => ({ ...flow, waiting: this.workOf(flow).waiting }));
    const nowMs = monotonicMs();
    this.history.add(flows, nowMs);
    this.progress.add(
      flows.map((flow) => withoutBookkeeping(host, flow)),
      nowMs,
    );
  }

  /** The events that each pipeline with a handler or operators has not finished. A pipeline is missing if that is unknown. */
  async lags(host: PipelinesHost): Promise<ReadonlyMap<string, number>> {
    const lags = new Map<string, number>();
    const gaps = new Map<string, number>();
    const budget = { bytes: COUNT_BYTES };
    const readers = pipelinesOf(host)?.config.pipelines.filter(isReader) ?? [];
    const asked = readers.map(async ({ name, topic }) => {
      const asking = this.#asking.getOrInsertComputed(name, () => lagOf(host, { name, topic }, budget));
      const lag = await asking;
      this.#asking.delete(name);
      if (lag === null) return;
      lags.set(name, Math.max(0, lag.offsets - lag.gaps));
      gaps.set(name, lag.gaps);
    });
    await within(LAG_WITHIN_MS, Promise.all(asked), idleTimer);
    this.#gaps = gaps;
    return lags;
  }

  /** Its `work`, with a better estimate of the unread events from the last call of `lags`. */
  workOf({ name, work }: PipelineStatus): PipelineStatus['work'] {
    return { ...work, waiting: Math.max(0, work.waiting - (this.#gaps.get(name) ?? 0)) };
  }

  close(): void {
    this.#closing.abort();
  }
}

/** The handler of a job or a workflow only keeps the books: it handles a start at once, also if no job ever ends. */
export function withoutBookkeeping({ pipelines }: PipelinesHost, flow: PipelineStatus): PipelineStatus {
  if (flow.signs?.runNoun === undefined) return flow;
  const calls = pipelines.keys.queueCallsOf(flow.name);
  return { ...flow, handled: calls?.done ?? 0, calls: 0, callsMs: 0, handlerMs: null };
}

/** Null while they start, which a full disk or an external ensemble can delay. */
function pipelinesOf(host: PipelinesHost): PipelinesHost['pipelines'] | null {
  try {
    return host.pipelines;
  } catch {
    return null;
  }
}

/** Null also if the pipeline or its topic is removed meanwhile. */
async function lagOf(
  host: PipelinesHost,
  { name, topic }: { readonly name: string; readonly topic: string },
  budget: ReadBudget,
): Promise<Lag | null> {
  try {
    const offsets = await host.pipelines.lag(name);
    if (offsets === null) return null;
    if (offsets === 0 || !host.isInEventLog(topic)) return { offsets, gaps: 0 };
    return {
      offsets,
      gaps: await (await host.eventLog()).unreadGaps({ group: host.pipelines.storedNameOf(name), topic }, budget),
    };
  } catch {
    return null;
  }
}
