/**
 * The metrics of the plugin `opentelemetry`. A message is an event that a user has sent, so the runtime's own events don't count.
 *
 * The handler of a job or a workflow only records a start, and the work comes later. So that start counts as consumed when its run
 * ends, and the durations are those of the run's attempts.
 */

import type * as Api from '@opentelemetry/api';
import { type BatchInfo, type CloudEvent, type EndedAttempt, isError } from 'threadkeeper/plugin';

/** Seconds, as the conventions advise for durations. */
const BUCKETS = [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10];
const ATTEMPT_BUCKETS = [...BUCKETS, 30, 120, 600, 3600];
const BOOKKEEPING = /^threadkeeper\.(timer|task|set|run\.\w+)$/;

export class Metrics {
  readonly #sent: Api.Counter;
  readonly #consumed: Api.Counter;
  readonly #sendDuration: Api.Histogram;
  readonly #duration: Api.Histogram;
  readonly #attemptDuration: Api.Histogram;
  /** By name, since their first events. A job that was stored before a restart may make an attempt earlier. */
  readonly #pipelines = new Map<string, BatchInfo>();

  constructor(meter: Api.Meter) {
    this.#sent = meter.createCounter('messaging.client.sent.messages', {
      unit: '{message}',
      description: 'Events that generators and programs have published',
    });
    this.#consumed = meter.createCounter('messaging.client.consumed.messages', {
      unit: '{message}',
      description: 'Events that were handled or given up',
    });
    this.#sendDuration = meter.createHistogram('messaging.client.operation.duration', {
      unit: 's',
      description: 'Time until the topic has stored the events of a generator or a program',
      advice: { explicitBucketBoundaries: BUCKETS },
    });
    this.#duration = meter.createHistogram('messaging.process.duration', {
      unit: 's',
      description: 'Time from the call of a handler until its effects are applied, or of an attempt of a job or step',
      advice: { explicitBucketBoundaries: BUCKETS },
    });
    this.#attemptDuration = meter.createHistogram('threadkeeper.attempt.duration', {
      unit: 's',
      description: 'Duration of the calls of handlers, jobs, steps and consumers',
      advice: { explicitBucketBoundaries: ATTEMPT_BUCKETS },
    });
  }

  onSent(events: readonly CloudEvent[], topic: string): void {
    const messages = events.filter(({ type }) => !BOOKKEEPING.test(type));
    this.#sent.add(messages.length, attributesOf('send', topic));
  }

  onStored(topic: string, ms: number, failure?: { readonly error: unknown }): void {
    const attributes = { ...attributesOf('send', topic), ...(failure && { 'error.type': errorTypeOf(failure.error) }) };
    this.#sendDuration.record(ms / 1000, attributes);
  }

  onHandling(info: BatchInfo): void {
    this.#pipelines.set(info.pipeline, info);
  }

  onHandled({ type, pipeline, ms }: { type: string; pipeline: string; ms: number }, errorType?: string): void {
    const startOn = this.#pipelines.get(pipeline)?.startOn;
    if (BOOKKEEPING.test(type) || (type === startOn && errorType === undefined)) return;
    const attributes = this.#processAttributes(pipeline, errorType);
    this.#consumed.add(1, attributes);
    if (startOn === undefined) this.#duration.record(ms / 1000, attributes);
  }

  onAttempted(attempt: EndedAttempt): void {
    const { pipeline, kind, outcome, error, ms } = attempt;
    if (attempt.ofStep === 'throw') return;
    this.#attemptDuration.record(ms / 1000, labelsOf(attempt));
    if (kind !== 'job' && kind !== 'step') return;
    const hasFailed = outcome === 'retry' || outcome === 'failed';
    this.#duration.record(ms / 1000, this.#processAttributes(pipeline, hasFailed ? errorTypeOf(error) : undefined));
  }

  onRunEnded(pipeline: string, status: string): void {
    this.#consumed.add(1, this.#processAttributes(pipeline, status === 'failed' ? status : undefined));
  }

  #processAttributes(pipeline: string, errorType: string | undefined): Api.Attributes {
    return {
      ...attributesOf('process', this.#pipelines.get(pipeline)?.topic),
      'messaging.consumer.group.name': pipeline,
      ...(errorType !== undefined && { 'error.type': errorType }),
    };
  }
}

function errorTypeOf(error: unknown): string {
  return isError(error) ? error.name : '_OTHER';
}

export function labelsOf({ pipeline, kind, outcome }: EndedAttempt): Api.Attributes {
  return { 'threadkeeper.pipeline': pipeline, 'threadkeeper.kind': kind, 'threadkeeper.outcome': outcome };
}

/** The operation's name also begins the name of its span. */
export function attributesOf(operation: 'send' | 'process', topic: string | undefined): Api.Attributes {
  return {
    'messaging.system': 'threadkeeper',
    'messaging.operation.name': operation,
    'messaging.operation.type': operation,
    ...(topic !== undefined && { 'messaging.destination.name': topic }),
  };
}
