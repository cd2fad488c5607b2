/**
 * `threadkeeper handle`: runs a handler by itself, on this thread, H = P(E). Prints one outcome per line: the znodes that it would
 * change and the events that it would emit, or its failure. These are not applied, but what the handler does by itself (an HTTP
 * request, a line in a file) does happen.
 */

import type { Delivery, HandlerResult } from '../../../core/events/contracts.ts';
import { StoredEntries } from '../../../core/events/entries/stored-entries.ts';
import { keyOf } from '../../../core/events/envelope/envelope.ts';
import { NO_LIMITS } from '../../../core/events/scheduling/handling-limits.ts';
import { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import { parseKeyRecord } from '../../../core/events/state/key-record.ts';
import { KeyStore } from '../../../core/events/state/key-store.ts';
import { memoryStore } from '../../../core/events/store/ordered-store.ts';
import type { Handler } from '../../../core/hooks/steps.ts';
import { consoleLog } from '../../events/shared/pipeline-log.ts';
import { systemClock, systemTimer } from '../../events/shared/seams.ts';
import type { HandlerRunner } from '../../pipelines/base/handler/handler-runner.ts';
import { InlineHost } from '../../pipelines/base/handler/inline-host.ts';
import { serveEntries } from '../../pipelines/base/handler/key-reads.ts';
import { joined, type Outcome } from '../../pipelines/base/handler/outcome.ts';
import { SlotRunner } from '../../pipelines/base/handler/slot-runner.ts';
import { ExitCode } from '../base/exit-code.ts';
import { type CompletedEvent, readCompletedEvents } from '../base/input-events.ts';
import { printLine } from '../base/printing.ts';
import { withStep } from './standalone-step.ts';

interface HandleFlags {
  readonly options?: unknown;
  readonly topic: string;
  readonly type: string;
  readonly key?: string;
  /** Events per batch, for batch handlers. */
  readonly batch: number;
  /** Milliseconds per batch. */
  readonly timeout: number;
}

/** @returns 1 if an event failed */
export async function handleEvents(use: string, data: readonly string[], flags: HandleFlags): Promise<number> {
  const { options, topic, type, key, batch, timeout: timeoutMs } = flags;
  return await withStep<Handler>({ table: (hooks) => hooks.handler, use, options, topic }, async ({ step, recipe }) => {
    const { state = null } = recipe;
    const settings = { concurrency: 1, startTimer: systemTimer };
    const host = new InlineHost({
      ...settings,
      timeoutMs,
      loaded: { handler: step, state, declares: recipe, clock: systemClock },
    });
    const runner = new SlotRunner({
      ...settings,
      host,
      threads: 1,
      batchMax: batch,
      hasState: state !== null,
      limits: NO_LIMITS,
      log: consoleLog,
    });
    const records = new KeyStore(memoryStore());
    serveEntries(runner.main, (key, use) => use(new StoredEntries(records, key)));
    let exitCode: number = ExitCode.ok;
    try {
      await runner.ready();
      for await (const events of readCompletedEvents(data, { key, type, source: '/handle' })) {
        for (let at = 0; at < events.length; at += batch) {
          const deliveries = events.slice(at, at + batch).map((one) => deliveryOf(topic, one));
          for (const outcome of await handleOnce(runner, deliveries, records)) {
            if (outcome.status === 'failed') exitCode = ExitCode.failure;
            await printLine(JSON.stringify(describeOutcome(outcome, records)));
          }
        }
      }
      return exitCode;
    } finally {
      await runner.close();
    }
  });
}

/** One outcome for the successes of each key, and one for all keys without effects. After a failure, its key's events are skipped. */
async function handleOnce(
  runner: HandlerRunner,
  deliveries: readonly Delivery[],
  records: KeyStore,
): Promise<Outcome[]> {
  const pending = deliveries.map((delivery) => new PendingEvent(delivery.partition, delivery));
  if (runner.unit === 'batch') return [...(await call(runner, pending, null))];
  const byKey = new Map<unknown, PendingEvent[]>();
  for (const one of pending) {
    const key = one.delivery.key ?? one;
    byKey.getOrInsert(key, []).push(one);
  }
  const outcomes: Outcome[] = [];
  for (const ofKey of byKey.values()) outcomes.push(...(await handleKey(runner, ofKey, records)));
  const plain = outcomes.flatMap(({ status, events: its }) => (status === 'plain' ? its : []));
  const others = outcomes.filter(({ status }) => status !== 'plain');
  return plain.length === 0 ? others : [{ status: 'plain', events: plain }, ...others];
}

async function handleKey(
  runner: HandlerRunner,
  pending: readonly PendingEvent[],
  records: KeyStore,
): Promise<Outcome[]> {
  const key = pending[0]?.delivery.key ?? '';
  let record: string | null | undefined = records.key(key)?.text;
  const [results, rest]: [HandlerResult[], Outcome[]] = [[], []];
  let count = 0;
  for (const one of pending) {
    const [outcome] = await call(runner, [one], record ?? null);
    if (outcome?.status === 'failed') {
      rest.push(outcome, { status: 'returned', events: pending.slice(count + 1) });
      break;
    }
    if (outcome?.status === 'done') {
      const { entries } = outcome.result;
      results.push(outcome.result);
      if (outcome.record !== undefined) record = outcome.record;
      records.apply({ type: 'key', partition: 0, key, text: record ?? null });
      for (const note of entries ? new StoredEntries(records, key).recordsOf(entries, 0) : []) records.apply(note);
    }
    count += 1;
  }
  const done = { events: pending.slice(0, count), result: joined(results), record };
  const outcomes: Outcome[] = [{ status: results.length === 0 ? 'plain' : 'done', ...done }, ...rest];
  return outcomes.filter((outcome) => outcome.events.length > 0);
}

/** Resolves once the call has ended, or has outlasted its timeout twice. */
async function call(
  runner: HandlerRunner,
  pending: readonly PendingEvent[],
  record: string | null,
): Promise<readonly Outcome[]> {
  const { threadProblem: message } = runner.load;
  if (message) return [{ status: 'failed', events: pending, failure: { message, retryable: true } }];
  let next = pending[0] ?? null;
  const outcomes = await new Promise<readonly Outcome[]>((resolve) => {
    runner.listen(resolve);
    const takeBatch = (): readonly PendingEvent[] => {
      next = null;
      return pending;
    };
    runner.feed({ peek: () => next, take: () => ({ events: takeBatch(), record }), takeBatch });
  });
  for (const outcome of outcomes) if (outcome.status === 'failed') await outcome.lingering;
  const hasRun = outcomes.some(({ status }) => status !== 'returned');
  return hasRun ? outcomes : await call(runner, pending, record);
}

/** Events without a position are in partition 0, in the order of the input. */
function deliveryOf(topic: string, { event, place, index }: CompletedEvent): Delivery {
  const { partition, offset } = place ?? { partition: 0, offset: index };
  return { topic, partition, offset, key: keyOf(event), event };
}

function describeOutcome(outcome: Outcome, records: KeyStore): Readonly<Record<string, unknown>> {
  const of = outcome.events.map(({ delivery: { partition, offset, key, event } }) => ({
    partition,
    offset,
    key,
    id: event.id,
  }));
  switch (outcome.status) {
    case 'plain':
      return { status: 'done', of, znodes: [], events: [] };
    case 'done': {
      const { result, record } = outcome;
      const { state = null, timers, labels } = parseKeyRecord(record ?? null);
      const remembered = record === undefined ? {} : { state, timers, labels };
      const stored = new StoredEntries(records, of[0]?.key ?? '');
      const entries = stored.names({}).map((name) => [name, JSON.parse(stored.text(name) ?? 'null')]);
      if (entries.length > 0) Object.assign(remembered, { entries: Object.fromEntries(entries) });
      return { status: 'done', of, znodes: result.znodes ?? [], events: result.events ?? [], ...remembered };
    }
    case 'failed': {
      const { message, retryable, stack } = outcome.failure;
      return { status: 'failed', of, error: message, retryable, stack };
    }
    case 'returned':
      return { status: 'skipped', of };
  }
}
