/** What the tests of definitions share. */

import { defineTopic, type EventInit, type StandardSchema } from '../../../core/hooks/index.ts';

/** Where the test kit's clock begins, less a day. */
export const START_MS = Date.UTC(2023, 11, 31);

export function topicOf<Value>(name: string, isValid: (value: unknown) => boolean = () => true) {
  const validate = (value: unknown) =>
    isValid(value) ? { value: value as Value } : { issues: [{ message: 'invalid' }] };
  const schema: StandardSchema<Value> = { '~standard': { version: 1, vendor: 'test', validate } };
  return defineTopic(name, schema);
}

export function timeAt(second: number): string {
  return new Date(START_MS + second * 1000).toISOString();
}

export function at<Value>(second: number, partitionkey: string, data: Value): EventInit & { readonly data: Value } {
  return { type: 'value', time: timeAt(second), partitionkey, data };
}

export const numbers = topicOf<number>('numbers', (value) => typeof value === 'number');
export const TEN_SECONDS = { tumbling: { sizeMs: 10_000 } };
export const SUM = { sum: { by: 'sum', of: (value: number) => value } } as const;
export const add = (total: number, value: number): number => total + value;
