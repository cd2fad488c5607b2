/**
 * Reads events from arguments or stdin. Each text is a CloudEvent as JSON, a list of CloudEvents, a delivery as `propagate` and
 * `events tail --json` print it, or any other JSON, which is the data of an event.
 */

import {
  type CloudEvent,
  completeEvent,
  type EventInit,
  isRecord,
  withoutNulls,
} from '../../../core/events/envelope/envelope.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { parseJsonInput } from '../../../core/kit/json-text.ts';
import { isWhole } from '../../../core/kit/properties.ts';
import { SYSTEM_SEAMS } from '../../events/shared/seams.ts';
import { UsageError } from './asking.ts';
import { type InputLine, readInputLines } from './input-lines.ts';

export interface InputEvent {
  readonly event: EventInit;
  /** Its place in a topic; null: unknown. */
  readonly place: { readonly partition: number; readonly offset: number } | null;
}

export interface EventTextOptions {
  /** The type of events given as data only. */
  readonly type: string;
  /** For events without a key. */
  readonly key?: string | undefined;
  /** The text itself is the data, even if it is JSON. Default false. */
  readonly isText?: boolean;
}

/**
 * Yields the events of the arguments, or without arguments those of stdin, in batches as they arrive. Their attributes may be
 * incomplete.
 * @throws UsageError for invalid JSON, after yielding the events before it
 */
export async function* readInputEvents(
  data: readonly string[],
  options: EventTextOptions,
): AsyncGenerator<readonly InputEvent[]> {
  if (data.length > 0) {
    const words = data.map((text, index) => ({ text, number: index + 1 }));
    yield* readAll(words, { ...options, kind: 'argument' });
  } else for await (const lines of readInputLines()) yield* readAll(lines, { ...options, kind: 'line' });
}

function* readAll(
  lines: readonly InputLine[],
  { kind, ...options }: EventTextOptions & { readonly kind: 'argument' | 'line' },
): Generator<readonly InputEvent[]> {
  const events: InputEvent[] = [];
  for (const { text, number } of lines) {
    try {
      events.push(...readEventText(text, options));
    } catch (error) {
      yield events;
      throw new UsageError(`${kind} ${number} is not valid JSON: ${messageOf(error)}`);
    }
  }
  yield events;
}

/** @throws SyntaxError for invalid JSON */
export function readEventText(text: string, { isText = false, ...options }: EventTextOptions): readonly InputEvent[] {
  const value: unknown = isText ? text : parseJsonInput(text);
  const isBatch = Array.isArray(value) && value.length > 0 && value.every(isCloudEvent);
  return isBatch ? value.map((event) => inputEvent(event, options)) : [inputEvent(value, options)];
}

function inputEvent(value: unknown, { type, key }: EventTextOptions): InputEvent {
  const delivered = deliveryIn(value);
  const event = delivered?.event ?? (isCloudEvent(value) ? withoutNulls(value) : { type, data: value });
  const withKey = key === undefined || event.partitionkey !== undefined ? event : { ...event, partitionkey: key };
  return { event: withKey, place: delivered?.place ?? null };
}

/** Without `specversion`, an object with a `type` is data. */
function isCloudEvent(value: unknown): value is EventInit {
  return isRecord(value) && value.specversion !== undefined && typeof value.type === 'string';
}

function deliveryIn(value: unknown): InputEvent | null {
  if (!isRecord(value) || !isCloudEvent(value.event)) return null;
  const { event, partition, offset } = value;
  const place = isWhole(partition) && isWhole(offset) ? { partition, offset } : null;
  return { event, place };
}

export interface CompletedEvent {
  readonly event: CloudEvent;
  readonly place: InputEvent['place'];
  /** Its position in the input, from 0. */
  readonly index: number;
}

/** Completes events with a source, a time, and ids that are unique across runs. */
export class EventCompleter {
  readonly #source: string;
  readonly #run = Math.floor(SYSTEM_SEAMS.random() * 2 ** 48).toString(36);
  #count = 0;

  constructor(source: string) {
    this.#source = source;
  }

  /** Events so far, invalid ones included. */
  get count(): number {
    return this.#count;
  }

  /** @throws EventFormatError */
  complete(value: unknown): CloudEvent {
    this.#count += 1;
    const time = new Date(SYSTEM_SEAMS.clock.now()).toISOString();
    return completeEvent(value, { id: `${this.#run}-${this.#count}`, source: this.#source, time });
  }
}

/**
 * Like `readInputEvents`, but completes the events.
 * @throws UsageError for an invalid event, after yielding those before it
 */
export async function* readCompletedEvents(
  data: readonly string[],
  { source, ...options }: EventTextOptions & { readonly source: string },
): AsyncGenerator<readonly CompletedEvent[]> {
  const completer = new EventCompleter(source);
  for await (const batch of readInputEvents(data, options)) {
    const events: CompletedEvent[] = [];
    for (const { event, place } of batch) {
      const index = completer.count;
      try {
        events.push({ event: completer.complete(event), place, index });
      } catch (error) {
        yield events;
        throw new UsageError(`event ${index + 1}: ${messageOf(error)}`);
      }
    }
    yield events;
  }
}
