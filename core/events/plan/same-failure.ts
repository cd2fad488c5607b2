/** Compares what two evaluations of one module have thrown. A reload uses it to tell a bad edit from a module that cannot run twice. */

import { messageOf } from '../../kit/errors.ts';
import { propertiesOf } from '../../kit/properties.ts';

/** A message may include a count or a setting, so the same place in the code is enough. */
export function isSameFailure(one: unknown, other: unknown): boolean {
  if (messageOf(one) === messageOf(other)) return true;
  return placeOf(one) !== '' && placeOf(one) === placeOf(other);
}

/** The frames above Node.js's module loader, without the queries that tell instances apart. Empty if there is no stack. */
function placeOf(error: unknown): string {
  const { stack } = propertiesOf(error);
  const frames = typeof stack === 'string' ? stack.split('\n').filter((line) => /^\s+at /.test(line)) : [];
  const loader = frames.findIndex((frame) => frame.includes('node:internal/modules/'));
  return (loader < 0 ? frames : frames.slice(0, loader)).join('\n').replace(/\?[^:\n]*/g, '');
}
