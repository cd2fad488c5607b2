/** A definition's steps as data, which can be built on any release, and printed as code. */

import type { From } from 'threadkeeper/streams';
import { isRecord } from '../../../core/events/envelope/envelope.ts';
import { unchecked } from '../../support/unchecked.ts';
import type { Build } from './build.ts';
import { type FunctionUse, functionOf, type SchemaName, type Setting, schemasFor } from './functions.ts';

/** An argument is JSON, in which a `FunctionUse` and these stand for what JSON cannot hold. */
export type Reference =
  | { readonly stream: number }
  | { readonly schema: SchemaName }
  | { readonly topic: string; readonly schema: SchemaName };

export type Call = readonly [method: string, ...args: unknown[]];

export interface Step {
  /** The position of the step on whose stream it is called. Null for `from`. */
  readonly on: number | null;
  /** A window has two. */
  readonly calls: readonly [Call, ...Call[]];
}

type Methods = Readonly<Record<string, (...args: unknown[]) => unknown>>;

export function addSteps(from: From, steps: readonly Step[], build: Pick<Build, 'plugin'>, setting: Setting): void {
  const streams: unknown[] = [];
  const resolve = (given: unknown): unknown => {
    if (Array.isArray(given)) return given.map(resolve);
    if (!isRecord(given)) return given;
    if ('function' in given) return functionOf(unchecked<FunctionUse>(given), streams.length, setting);
    if ('stream' in given) return streams[Number(given.stream)];
    if (!('schema' in given)) return Object.fromEntries(Object.entries(given).map(([at, one]) => [at, resolve(one)]));
    const schema = schemasFor(setting)[unchecked<SchemaName>(given.schema)];
    return 'topic' in given ? build.plugin.defineTopic(String(given.topic), schema) : schema;
  };
  for (const { on, calls } of steps) {
    let target = on === null ? { from } : streams[on];
    for (const [method, ...args] of calls) target = unchecked<Methods>(target)[method]?.(...args.map(resolve));
    streams.push(target);
  }
}

/** The names of functions and schemas are those in functions.ts. */
export function codeOf(steps: readonly Step[]): string[] {
  return steps.map(({ on, calls }, at) => {
    const chain = calls.map(([method, ...args]) => `${method}(${args.map(textOf).join(', ')})`).join('.');
    return `const s${at} = ${on === null ? '' : `s${on}.`}${chain};`;
  });
}

function textOf(given: unknown): string {
  if (!isRecord(given)) return JSON.stringify(given);
  if ('stream' in given) return `s${given.stream}`;
  if ('topic' in given) return `defineTopic("${given.topic}", ${given.schema}Schema)`;
  if ('schema' in given) return `${given.schema}Schema`;
  if ('function' in given) {
    const inner = given.touches ? `touching(${given.function})` : String(given.function);
    return given.fails === undefined ? inner : `failing(${inner}, "${given.fails}")`;
  }
  const members = Object.entries(given).map(([name, value]) => `${name}: ${textOf(value)}`);
  return members.length === 0 ? '{}' : `{ ${members.join(', ')} }`;
}
