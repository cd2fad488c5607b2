/**
 * Checks what handlers return: turns any value into a `HandlerResult` of plain data, or throws an error that names the
 * problem. Runs on the handler's own thread, so no unchecked value reaches the main thread.
 */

import { validatePath } from '../../kit/path.ts';
import type { Combination, EmittedEvent, HandlerResult, ZnodeEffect } from '../contracts.ts';
import { EventFormatError, type EventInit, isRecord } from '../envelope/envelope.ts';

const NOTHING: HandlerResult = Object.freeze({});
/** The runtime's own znodes: offsets, marks, checkpoints. A handler that wrote there would break their guarantees. */
const RESERVED = /^\/threadkeeper(\/|$)/;

/** @throws TypeError that names the location and what was expected */
export function parseHandlerResult(value: unknown): HandlerResult {
  if (value === undefined || value === null) return NOTHING;
  const { znodes, events } = recordOf(value, 'the result');
  const result: { znodes?: ZnodeEffect[]; events?: EmittedEvent[] } = {};
  if (znodes !== undefined) result.znodes = listOf(znodes, 'znodes').map(parseEffect);
  if (events !== undefined) result.events = listOf(events, 'events').map(parseEmitted);
  return result;
}

function parseEffect(value: unknown, index: number): ZnodeEffect {
  const at = `znodes[${index}]`;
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

function parseEmitted(value: unknown, index: number): EmittedEvent {
  const at = `events[${index}]`;
  const { topic, event } = recordOf(value, at);
  if (typeof topic !== 'string' || topic === '') throw new TypeError(`${at}.topic: expected the name of a topic`);
  const given = recordOf(event, `${at}.event`);
  const { type } = given;
  if (typeof type !== 'string')
    throw new EventFormatError([`${at}.event.type: expected a string, found ${show(type)}`]);
  // Use the plain spread if it has `type`: a field after it makes V8 create a shape for each event.
  const own = { ...given };
  return { topic, event: own.type === type ? (own as EventInit) : { ...own, type } };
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
