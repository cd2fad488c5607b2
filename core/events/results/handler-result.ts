/**
 * Checks what a handler returns, all of it: effects, reply, state and timers. Turns any value into plain data, or throws an error that
 * names the problem. Runs on the handler's own thread, so no unchecked value reaches the main thread.
 *
 * A stray value, such as what `Promise.all` resolves with, is ignored. A state or an event that would be thrown away is refused.
 */

import { clone } from '../../kit/clone.ts';
import type { Takes } from '../../kit/lossless-json.ts';
import { nearestName } from '../../kit/nearest-name.ts';
import { checkOptionNames } from '../../kit/option-names.ts';
import { validatePath } from '../../kit/path.ts';
import type { Combination, EmittedEvent, HandlerResult, ZnodeEffect } from '../contracts.ts';
import { parseEntryChanges } from '../entries/entries.ts';
import { packRecords, unpackRecords } from '../envelope/carried-record.ts';
import { copyGiven } from '../envelope/data-copy.ts';
import { type CloudEvent, EventFormatError, hasFields, isRecord } from '../envelope/envelope.ts';
import { cloneLossIn, jsonChangeIn } from '../envelope/json-change.ts';
import { withTraceOf } from '../envelope/trace-context.ts';
import { parseLabels } from '../labels/labels.ts';
import { type KeyRecord, keyRecordText, withChange } from '../state/key-record.ts';
import { checkKeyLength } from '../state/state-pages.ts';
import type { Lineage } from '../tasks/lineage.ts';
import { RefusedError } from './failure.ts';
import { type CalledDelivery, type RepliedResult, withBatchReplies, withReplies } from './reply.ts';

const NOTHING: HandlerResult = Object.freeze({});
const EMITTED_PARTS = ['topic', 'event', 'idFrom'];
const EFFECT_PARTS = { put: ['type', 'path', 'data'], delete: ['type', 'path'], combine: ['type', 'path', 'fields'] };
/** The runtime's own znodes: offsets, marks, checkpoints. A handler that wrote there would break their guarantees. */
const RESERVED = /^\/threadkeeper(\/|$)/;

export interface CheckedResult {
  readonly result: RepliedResult;
  /** The key's state and timers afterwards (see key-record.ts). Undefined: unchanged. */
  readonly record?: string | null | undefined;
  /** Only in a result of `onFailure`: whether it has dealt with the failure. */
  readonly isHandled?: boolean | undefined;
}

/** Reports a part of a result that is ignored. The caller logs only the first of each kind. */
export type WarnOnce = (kind: 'value', text: string) => void;

/** The key of a call, for a handler with state. */
export interface CalledKey {
  /** Its record before the call. */
  readonly text: string | null;
  /** The same, parsed, and without the timer that has fired. */
  readonly record: KeyRecord;
  readonly hasOnTimer: boolean;
  /** Which of these fields of a result count. */
  readonly declares?: { readonly [Name in 'entries' | 'labels' | 'tasks']?: boolean | undefined } | undefined;
  /** What the state and an entry take. Default: JSON forms. */
  readonly takes?: { readonly state: Takes; readonly entries: Takes } | undefined;
  readonly nowMs: number;
  /** Identifies the call. */
  readonly cause?: () => string;
  readonly lineage?: Lineage | undefined;
  readonly by?: 'setState';
}

/** @throws TypeError or RangeError that names the location and what was expected */
export function checkResult(
  returned: unknown,
  delivery: CalledDelivery,
  key: CalledKey | null,
  warn: WarnOnce,
): CheckedResult {
  const given = fieldsOf(returned, key !== null, warn);
  const effects = withReplies(effectsIn(given, delivery.event), delivery, given);
  if (key === null) return { result: effects };
  const entries = parseEntryChanges(declaredIn(given, 'entries', key), key.takes?.entries ?? 'JSON forms');
  if (entries?.bytes) checkKeyLength(delivery.key ?? '');
  declaredIn(given, 'tasks', key);
  const result = entries === undefined ? effects : { entries, ...effects };
  const labels = declaredIn(given, 'labels', key);
  const labelled = labels === undefined ? key.record : { ...key.record, labels: parseLabels(labels) };
  const after = withChange(labelled, given, key.nowMs, key.cause, key.lineage, key.by);
  if (after.timers.length > 0 && !key.hasOnTimer)
    throw new RefusedError('the handler sets a timer, but has no onTimer');
  const record = keyRecordText(after, key.takes?.state);
  if (key.text === null && record !== null) checkKeyLength(delivery.key ?? '');
  return record === key.text ? { result } : { result, record };
}

/** Like `checkResult`. A batch has no key, no reply, and no single trace to join. */
export function checkBatchResult(
  returned: unknown,
  deliveries: readonly CalledDelivery[],
  warn: WarnOnce,
): CheckedResult {
  const given = fieldsOf(returned, false, warn);
  return { result: withBatchReplies(effectsIn(given, null), deliveries, given) };
}

function declaredIn(
  given: Readonly<Record<string, unknown>>,
  name: 'entries' | 'labels' | 'tasks',
  { declares }: CalledKey,
): unknown {
  if (declares?.[name] === true) return given[name];
  if (given[name] != null)
    throw new RefusedError(`it returned ${name}, which it cannot store: declare ${name}: true in defineHandler`);
  return undefined;
}

const RETURN_EVENTS = 'return { events: [{ topic, event }] }';

function fieldsOf(returned: unknown, hasState: boolean, warn: WarnOnce): Readonly<Record<string, unknown>> {
  if (returned === undefined || returned === null) return {};
  if (hasEmitted(returned)) throw new RefusedError(`it returned events in place of a result: ${RETURN_EVENTS}`);
  if (!isRecord(returned)) {
    const found = Array.isArray(returned) ? 'a list' : `a ${typeof returned}`;
    warn('value', `it returned ${found}, which is ignored: return nothing, or an object such as { events, reply }`);
    return {};
  }
  const misnamed = returned.events === undefined ? misnamedEventsIn(returned) : undefined;
  if (misnamed !== undefined) throw new RefusedError(`it returned events as ${misnamed}: ${RETURN_EVENTS}`);
  if (!hasState && (returned.timers != null || returned.state != null)) {
    const what = returned.timers != null ? 'timers' : 'a state';
    const fix = 'declare state: true in defineHandler, or return nothing';
    throw new RefusedError(`it returned ${what}, which it cannot store: ${fix}`);
  }
  if (isRecord(returned.timers) && !hasFields(returned.timers))
    throw new RefusedError('it returned timers as a Map or a promise: use Object.fromEntries or await');
  return returned;
}

/** Other unknown fields are allowed, because a handler may return whatever its last call has returned. */
function misnamedEventsIn(result: Readonly<Record<string, unknown>>): string | undefined {
  for (const name in result)
    if (name.startsWith('e') && hasEmitted(result[name]) && nearestName(name, ['events', 'emit']) !== null) return name;
  return undefined;
}

function hasEmitted(value: unknown): boolean {
  return Array.isArray(value) ? value.some(isEmitted) : isEmitted(value);
}

/** A row of a database may have a `type` and `data` too, so only this shape counts. */
function isEmitted(value: unknown): boolean {
  return isRecord(value) && value.topic !== undefined && isRecord(value.event) && typeof value.event.type === 'string';
}

/**
 * A clone would have the public fields of an instance, such as a decimal number, and not what its `toJSON` returns. A loss that a
 * clone keeps, such as a Map, is left to the commit, because a topic in memory takes it.
 */
function withJsonForms(emitted: EmittedEvent, at: string): EmittedEvent {
  const change = jsonChangeIn(emitted.event.data, '');
  if (change === null) return emitted;
  const loss = change.isLoss ? cloneLossIn(emitted.event.data, `${at}.event.data`) : null;
  if (loss !== null) throw new RefusedError(loss);
  return { ...emitted, event: copyGiven(emitted.event) };
}

/** Clones the events, because their `data` must be able to cross threads. They join the trace of their origin. */
function effectsIn({ znodes, events }: Readonly<Record<string, unknown>>, origin: CloudEvent | null): HandlerResult {
  if (znodes === undefined && events === undefined) return NOTHING;
  const result: { znodes?: ZnodeEffect[]; events?: EmittedEvent[] } = {};
  if (znodes !== undefined) result.znodes = listOf(znodes, 'znodes').map(parseOwnEffect);
  if (events === undefined) return result;
  const parsed = listOf(events, 'events').map(parseOwnEvent);
  const copies = clone(parsed);
  // The clone of a large event has lost its record.
  unpackRecords(copies, packRecords(parsed));
  result.events =
    origin?.traceparent === undefined
      ? copies
      : copies.map((one) => ({ ...one, event: withTraceOf(origin, one.event) }));
  return result;
}

function parseOwnEvent(value: unknown, index: number): EmittedEvent {
  const at = `events[${index}]`;
  const emitted = parseEmitted(value, at);
  checkOptionNames(at, value, EMITTED_PARTS, () => 'Attributes, such as partitionkey, belong into event');
  return withJsonForms(emitted, at);
}

function parseOwnEffect(value: unknown, index: number): ZnodeEffect {
  const at = `znodes[${index}]`;
  const effect = parseEffect(value, at);
  checkOptionNames(at, value, EFFECT_PARTS[effect.type]);
  return effect;
}

function parseEffect(value: unknown, at: string): ZnodeEffect {
  const { type, path, data, fields } = recordOf(value, at);
  if (typeof path !== 'string' || path === '/' || validatePath(path) !== null)
    throw new TypeError(`${at}.path: not a valid znode path: ${show(path)}`);
  if (RESERVED.test(path))
    throw new TypeError(`${at}.path: ${show(path)} is reserved: choose a path outside /threadkeeper`);
  switch (type) {
    case 'put':
      if (typeof data !== 'string') throw new TypeError(`${at}.data: expected a string, found ${show(data)}`);
      return { type, path, data };
    case 'delete':
      return { type, path };
    case 'combine': {
      const parsed: Record<string, Combination> = {};
      const given = recordOf(fields, `${at}.fields`);
      for (const name of Object.keys(given)) parsed[name] = parseCombination(given[name], `${at}.fields.${name}`);
      return { type, path, fields: parsed };
    }
    default:
      throw new TypeError(`${at}.type: expected put, delete or combine, found ${show(type)}`);
  }
}

function parseCombination(value: unknown, at: string): Combination {
  const { by, value: operand, of, decimals } = recordOf(value, at);
  switch (by) {
    case 'sum':
    case 'min':
    case 'max':
      if (typeof operand === 'number' && Number.isFinite(operand)) return { by, value: operand };
      throw new TypeError(`${at}.value: expected a number, found ${show(operand)}`);
    case 'last':
      if (operand === null || ['string', 'number', 'boolean'].includes(typeof operand)) {
        return { by, value: operand as string | number | boolean | null };
      }
      throw new TypeError(`${at}.value: expected a string, a number, true, false or null, found ${show(operand)}`);
    case 'ratio':
      if (Array.isArray(of) && typeof of[0] === 'string' && typeof of[1] === 'string' && isDigits(decimals)) {
        return { by, of: [of[0], of[1]], decimals };
      }
      throw new TypeError(`${at}: expected of: [field, field] and decimals from 0 to 15`);
    default:
      throw new TypeError(`${at}.by: expected sum, min, max, last or ratio, found ${show(by)}`);
  }
}

export function parseEmitted(value: unknown, at: string): EmittedEvent {
  const { topic, event, idFrom } = recordOf(value, at);
  if (typeof topic !== 'string' || topic === '') throw new TypeError(`${at}.topic: expected the name of a topic`);
  const given = recordOf(event, `${at}.event`);
  const { type } = given;
  if (typeof type !== 'string')
    throw new EventFormatError([`${at}.event.type: expected a string, found ${show(type)}`]);
  const emitted = { topic, event: { ...given, type } };
  if (idFrom === undefined) return emitted;
  if (typeof idFrom !== 'string') throw new TypeError(`${at}.idFrom: expected a string, found ${show(idFrom)}`);
  return { idFrom, ...emitted };
}

function recordOf(value: unknown, at: string): Readonly<Record<string, unknown>> {
  if (isRecord(value)) return value;
  throw new TypeError(`${at}: expected an object, found ${show(value)}`);
}

function listOf(value: unknown, at: string): readonly unknown[] {
  if (Array.isArray(value)) return value;
  throw new TypeError(`${at}: expected a list, found ${show(value)}`);
}

function isDigits(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= 15;
}

function show(value: unknown): string {
  const text = typeof value === 'string' ? JSON.stringify(value) : String(value);
  return text.length > 60 ? `${text.slice(0, 60)}…` : text;
}
