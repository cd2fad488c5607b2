/** Checks the `concurrency` of a definition, which is a number or a znode. */

import { CONCURRENCY_MAX } from '../events/scheduling/handling-limits.ts';
import type { StandardSchema } from '../kit/standard-schema.ts';
import { andThen, isSchema } from './topic-definition.ts';
import { defineZnode, type ZnodeDefinition } from './znode-definition.ts';

type NumberZnode = ZnodeDefinition<unknown, number>;

/** @throws RangeError for a wrong number; TypeError for a znode whose default is missing or wrong */
export function checkConcurrency(
  handler: string,
  given: number | NumberZnode | undefined,
): { readonly concurrency?: number; readonly concurrencyZnode?: NumberZnode } {
  if (given === undefined) return {};
  if (typeof given === 'number' || !isSchema(given?.schema)) {
    if (!isConcurrency(given)) throw new RangeError(`handler ${handler}: ${refusalOf(given)}`);
    return { concurrency: given };
  }
  const { path, schema, defaultJson } = given;
  if (defaultJson === null)
    throw new TypeError(`handler ${handler}: znode ${path} sets its concurrency, so give that znode a default`);
  return { concurrencyZnode: defineZnode(path, inRange(schema), { default: JSON.parse(defaultJson) }) };
}

/** A value out of range is then like any invalid one: it is reported, and the last good one stays, also after a restart. */
function inRange({ '~standard': own }: StandardSchema<unknown, number>): StandardSchema<unknown, number> {
  const validate = (input: unknown) =>
    andThen(own.validate(input), (checked) => {
      if (checked.issues !== undefined || isConcurrency(checked.value)) return checked;
      return { issues: [{ message: refusalOf(checked.value) }] };
    });
  return { '~standard': { version: 1, vendor: 'threadkeeper', validate } };
}

function isConcurrency(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= CONCURRENCY_MAX;
}

function refusalOf(value: unknown): string {
  return `expected a concurrency from 1 to ${CONCURRENCY_MAX}, found ${String(value)}`;
}
