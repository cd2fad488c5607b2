/**
 * The user's functions in random definitions. Each takes any value, so any step can follow any other.
 *
 * Most go by a digest of the whole value, so a small difference early in a chain changes all that follows. No result depends on the
 * number of calls, because an engine may call a function again.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { StandardSchema, Timer } from 'threadkeeper/plugin';
import type { ProcessResult, ValueContext } from 'threadkeeper/streams';
import { isRecord } from '../../../core/events/envelope/envelope.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { unchecked } from '../../support/unchecked.ts';

/** What a definition's functions share. */
export interface Setting {
  /** The usual distance between two events. */
  readonly unitMs: number;
  /** With more events, failures are rarer by this factor. */
  readonly size: number;
  /** While it is false, no function fails. Change it only while the definition has no work. */
  isBroken: boolean;
  onCall?(step: number, name: FunctionName): void;
}

export interface Total {
  count: number;
  readonly seen: number[];
}

interface StateContext extends ValueContext {
  readonly state: Total | undefined;
}

/** From 0 to 999. */
function digest(value: unknown): number {
  let hash = 0x811c9dc5;
  for (const character of String(JSON.stringify(value))) hash = Math.imul(hash ^ character.charCodeAt(0), 0x01000193);
  return (hash >>> 8) % 1000;
}

function addInPlace(total: Total, value: unknown): Total {
  total.count += 1;
  if (total.seen.push(digest(value)) > 3) total.seen.shift();
  return total;
}

/** It changes the inner objects too, which a shallow copy would share. */
function touch(value: unknown): void {
  if (Array.isArray(value)) value.push(0);
  else if (isRecord(value)) {
    for (const inner of Object.values(value)) touch(inner);
    Object.assign(value, { touched: Number(value.touched ?? 0) + 1 });
  }
}

function ownTime(value: unknown, { time }: ValueContext): number {
  if (value === null) return time;
  const { at } = propertiesOf(value);
  if (typeof at !== 'number') throw new RangeError('<<no time>>');
  return at;
}

function timersFor(choice: number, time: number, unitMs: number): ProcessResult<never, never>['timers'] {
  return [
    { flush: { afterMs: 2 * unitMs } },
    { flush: { afterMs: 0, data: { choice } }, other: undefined },
    { flush: null, other: { at: new Date(time + 3 * unitMs), data: { again: true } } },
    { other: { at: time - unitMs } },
    undefined,
  ][choice % 5];
}

export function functionsFor({ unitMs }: Pick<Setting, 'unitMs'>) {
  return {
    timeAsNumber: ownTime,
    timeAsDate: (value: unknown, context: ValueContext) => new Date(ownTime(value, context)),
    timeAsString: (value: unknown, context: ValueContext) => new Date(ownTime(value, context)).toISOString(),
    most: (value: unknown) => digest(value) % 4 !== 0,
    same: (value: unknown) => value,
    look: () => undefined,
    /** Later calls often end first. */
    async fetch(value: unknown, { key, time }: ValueContext) {
      for (let turns = digest(value) % 4; turns > 0; turns -= 1) await nextTurn();
      return digest(value) % 9 === 0 ? null : { of: value, context: [key, time] };
    },
    digest,
    sometimesNull: (value: unknown) => (digest(value) % 4 === 0 ? null : value),
    withContext: (value: unknown, { key, time, event: { id, type, source, subject } }: ValueContext) => ({
      of: digest(value),
      context: [key, time, id, type, source, subject ?? null],
    }),
    copies: (value: unknown) => Array.from({ length: digest(value) % 3 }, () => value),
    *parts(value: unknown) {
      yield { part: [digest(value)] };
      if (digest(value) % 2 === 0) yield value;
    },
    group: (value: unknown) => ['ada', 'bob', 7][digest(value) % 3],
    groupOrNone: (value: unknown) => ['ada', 'bob', 'cy', ''][digest(value) % 4],
    groupOrNull: (value: unknown) => ['ada', 'bob', 7, 'nobody', null, undefined][digest(value) % 6],
    subkey: (value: unknown, { key }: ValueContext) => `${key}/${digest(value) % 2}`,
    few: (value: unknown) => digest(value) % 4,
    fewOrNone: (value: unknown) => [undefined, null, false, '', 'x', { a: 1 }, 0][digest(value) % 7],
    amount: (value: unknown) => (digest(value) % 40) / 4 - 2,
    amountOrNone: (value: unknown) => [undefined, null, digest(value), digest(value)][digest(value) % 4],
    weight: (value: unknown) => [null, 0, 0.1, 1, 2.5, 7][digest(value) % 6],
    zone: (_: unknown, { key }: ValueContext) => ['Asia/Kolkata', 'Europe/Berlin'][digest(key) % 2],
    addInPlace,
    addNumber: (total: number, value: unknown, { time }: ValueContext) => (total * 3 + digest([value, time])) % 10_007,
    addValue: (total: unknown[], value: unknown) => [digest(total), value],
    mergeInPlace: (earlier: Total, later: Total) =>
      Object.assign(addInPlace(earlier, later), { count: earlier.count + later.count }),
    mergeNumbers: (earlier: number, later: number) => (earlier * 5 + later) % 10_007,
    mergeValues: (earlier: unknown[], later: unknown[]) => [digest(earlier), later[1] ?? null],
    handle(value: unknown, { state = { count: 0, seen: [] } }: StateContext) {
      const choice = digest(value);
      addInPlace(state, value);
      // Without `state` in the result, the change in place must leave no trace.
      if (choice % 7 === 0) return undefined;
      return { state: [null, undefined, state, state, state][choice % 5], emit: [state, value].slice(0, choice % 3) };
    },
    handleWithTimers: (value: unknown, { time, state = { count: 0, seen: [] } }: StateContext) => ({
      state: addInPlace(state, value),
      timers: timersFor(digest(value), time, unitMs),
      emit: digest(value) % 2 === 0 ? [state] : [],
    }),
    onTimer: ({ name, key, atMs, data }: Timer, { time, state }: StateContext) => ({
      state: name === 'flush' ? null : undefined,
      timers: propertiesOf(data).again === true ? { [name]: { afterMs: unitMs } } : {},
      emit: [{ timer: [name, key, atMs - time, data ?? null], state: state ?? null }],
    }),
  };
}

export type FunctionName = keyof ReturnType<typeof functionsFor>;
export const FUNCTION_NAMES = Object.keys(functionsFor({ unitMs: 1 })) as readonly FunctionName[];

/** Each replaces the result of a call. */
export const FAILURES = {
  error: (): never => {
    throw new TypeError('<<an error>>');
  },
  string: (): never => {
    throw '<<a string>>';
  },
  promise: () => Promise.resolve(1),
  undefined: () => undefined,
  NaN: () => ({ count: Number.NaN, seen: [] }),
};

/** Stands for a function in a step's arguments. */
export interface FunctionUse {
  readonly function: FunctionName;
  /** It also changes its value in place. */
  readonly touches?: true;
  /** For about one value in eight, or fewer among many events, after it has done its work. */
  readonly fails?: keyof typeof FAILURES;
}

export function functionOf({ function: name, touches, fails }: FunctionUse, step: number, setting: Setting): unknown {
  const call = unchecked<(...args: unknown[]) => unknown>(functionsFor(setting)[name]);
  const valueAt = /^(add|merge)/.test(name) ? 1 : 0;
  return (...args: unknown[]) => {
    const isBad = digest([name, args[valueAt]]) % (8 * Math.ceil(setting.size / 4)) === 0;
    if (touches) touch(args[valueAt]);
    const result = call(...args);
    setting.onCall?.(step, name);
    return fails !== undefined && isBad && setting.isBroken ? FAILURES[fails]() : result;
  };
}

function schemaOf(check: (value: unknown) => { value: unknown } | null): StandardSchema {
  const validate = (value: unknown) => check(value) ?? { issues: [{ message: '<<refused by the schema>>' }] };
  return { '~standard': { version: 1, vendor: 'oracle', validate } };
}

export function schemasFor(setting: Setting) {
  return {
    input: schemaOf((value) => {
      if (propertiesOf(value).isInvalid === true) return null;
      return { value: isRecord(value) ? { ...value, isChecked: true } : value };
    }),
    output: schemaOf((value) => (setting.isBroken && digest(value) % (19 * setting.size) === 0 ? null : { value })),
    state: schemaOf((value) =>
      setting.isBroken && setting.size === 1 && propertiesOf(value).count === 4 ? null : { value },
    ),
  };
}

export type SchemaName = keyof ReturnType<typeof schemasFor>;
