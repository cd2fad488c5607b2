/** Standard Schemas for tests of typed topics. */

import { propertiesOf } from '../../core/kit/properties.ts';
import type { StandardResult, StandardSchema } from '../../core/kit/standard-schema.ts';

export interface Payment {
  readonly cents: number;
  readonly note?: unknown;
}

/** Turns cents into euros, so a test sees whether it ran, and that it never ran on its own output. */
function validate(value: unknown): StandardResult<{ readonly euros: number }> {
  const { cents } = propertiesOf(value);
  if (typeof cents === 'number') return { value: { euros: cents / 100 } };
  return { issues: [{ message: 'expected a number', path: [{ key: 'cents' }] }] };
}

type PaymentSchema = StandardSchema<Payment, { readonly euros: number }>;

export const PAYMENT: PaymentSchema = { '~standard': { version: 1, vendor: 'test', validate } };

export const ASYNC_PAYMENT: PaymentSchema = {
  '~standard': { version: 1, vendor: 'test', validate: async (value) => validate(value) },
};

export const NUMBER: StandardSchema<number> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'expected a number' }] }),
  },
};
