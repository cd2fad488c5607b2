/**
 * Assertions that stay on in production. An `InvariantViolation` means a bug in our own code: the replica or the pipeline that
 * threw it must stop, and nothing may catch it and continue. External input is never asserted on; it gets an error response.
 */

/**
 * An invariant was broken. The error carries the observed values, so the message alone names the peer, the zxid and the
 * cause.
 */
export class InvariantViolation extends Error {
  readonly seen: Readonly<Record<string, unknown>>;

  constructor(claim: string, seen: Readonly<Record<string, unknown>>) {
    super(claim + describeSeen(seen));
    this.name = 'InvariantViolation';
    this.seen = seen;
  }
}

const NOTHING_SEEN = Object.freeze({});

/**
 * Checks one fact. `claim` starts with the number of the invariant in core/SPEC.md where it has one. On a hot path, leave `seen`
 * out, or pass an object that exists already.
 */
export function invariant(
  condition: boolean,
  claim: string,
  seen: Readonly<Record<string, unknown>> = NOTHING_SEEN,
): asserts condition {
  if (!condition) throw new InvariantViolation(claim, seen);
}

/** Marks the `default` of a switch over a closed union: a new member breaks the build here. */
export function unreachable(value: never): never {
  throw new InvariantViolation('a closed union has no further member', { value });
}

function describeSeen(seen: Readonly<Record<string, unknown>>): string {
  const values = Object.entries(seen).map(([name, value]) => `${name}=${String(value)}`);
  return values.length === 0 ? '' : ` (seen: ${values.join(', ')})`;
}
