/**
 * Conditions on events, written in options as `{ "part": "data.mag", "atLeast": 3 }` and combined with `all`, `any` and
 * `not`.
 *
 * Comparisons don't convert types: `atLeast: 3` never matches a string, and `is: "3"` never matches a number. An absent
 * part matches only `exists: false` and `isNot`.
 */

import type { CloudEvent } from '../events/envelope/envelope.ts';
import { partOf } from '../events/envelope/parts.ts';
import { messageOf } from '../kit/errors.ts';
import type { Field } from '../kit/fields.ts';
import type { StandardIssue } from '../kit/standard-schema.ts';

/** Tests an event. */
export type Condition = (event: CloudEvent) => boolean;

type Test = (value: unknown) => boolean;

/**
 * The comparisons that can accompany `part`, by name. Each turns its operand into a test, or returns null for an
 * invalid operand. A string says why it is invalid.
 */
const TESTS: Readonly<Record<string, (operand: unknown) => Test | string | null>> = {
  is: (operand) => (isScalar(operand) ? (value) => value === operand : null),
  isNot: (operand) => (isScalar(operand) ? (value) => value !== operand : null),
  in: (operand) => (Array.isArray(operand) && operand.every(isScalar) ? (value) => operand.includes(value) : null),
  atLeast: (operand) => ordered(operand, (value, bound) => value >= bound),
  above: (operand) => ordered(operand, (value, bound) => value > bound),
  atMost: (operand) => ordered(operand, (value, bound) => value <= bound),
  below: (operand) => ordered(operand, (value, bound) => value < bound),
  matches: (operand) => matching(operand),
  exists: (operand) => (typeof operand === 'boolean' ? (value) => (value !== undefined) === operand : null),
};

const EXPECTED = `a condition: { "part": "data.x", and one or more of ${Object.keys(TESTS).join(', ')} }, or { "all" | "any": [conditions] }, or { "not": condition }`;
/** The maximum nesting depth of conditions. */
const DEPTH_MAX = 16;

/** An option that holds a condition. */
export function condition(): Field<Condition> {
  return {
    expected: EXPECTED,
    read(value, path, issues) {
      const holds = readCondition(value, path, issues, DEPTH_MAX);
      // An operator's state records its options as JSON.
      return holds && Object.defineProperty(holds, 'toJSON', { value: () => value });
    },
  };
}

function readCondition(
  value: unknown,
  path: readonly PropertyKey[],
  issues: StandardIssue[],
  depth: number,
): Condition | undefined {
  if (typeof value !== 'object' || value === null || depth === 0) return refuse(value, path, issues);
  const { all, any: some, not, part, ...tests } = value as Readonly<Record<string, unknown>>;
  const inner = (found: unknown, at: PropertyKey): Condition | undefined =>
    readCondition(found, [...path, at], issues, depth - 1);
  const joined = all ?? some;
  const others = Object.keys(tests).length + (part === undefined ? 0 : 1);
  if (joined !== undefined && Array.isArray(joined) && others === 0 && not === undefined) {
    const list = joined.map((found, index) => inner(found, index));
    const conditions = list.filter((found) => found !== undefined);
    return all === undefined
      ? (event) => conditions.some((holds) => holds(event))
      : (event) => conditions.every((holds) => holds(event));
  }
  if (not !== undefined && joined === undefined && others === 0) {
    const negated = inner(not, 'not');
    return negated === undefined ? undefined : (event) => !negated(event);
  }
  if (typeof part !== 'string' || others < 2 || joined !== undefined) return refuse(value, path, issues);
  return readTests(part, tests, path, issues);
}

function readTests(
  part: string,
  tests: Readonly<Record<string, unknown>>,
  path: readonly PropertyKey[],
  issues: StandardIssue[],
): Condition | undefined {
  const list: Test[] = [];
  for (const [name, operand] of Object.entries(tests)) {
    const test = Object.hasOwn(TESTS, name) ? TESTS[name]?.(operand) : null;
    if (test === null || test === undefined) refuse({ [name]: operand }, [...path, name], issues);
    else if (typeof test === 'string') issues.push({ message: test, path: [...path, name] });
    else list.push(test);
  }
  return (event) => {
    const value = partOf(event, part);
    return list.every((test) => test(value));
  };
}

function refuse(value: unknown, path: readonly PropertyKey[], issues: StandardIssue[]): undefined {
  issues.push({ message: `expected ${EXPECTED}, found ${JSON.stringify(value)}`, path });
  return undefined;
}

function isScalar(value: unknown): boolean {
  return value === null || typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean';
}

/** Compares numbers with numbers, and strings with strings. */
function ordered(operand: unknown, holds: (value: number | string, bound: number | string) => boolean): Test | null {
  if (typeof operand !== 'number' && typeof operand !== 'string') return null;
  return (value) => typeof value === typeof operand && holds(value as typeof operand, operand);
}

function matching(operand: unknown): Test | string | null {
  if (typeof operand !== 'string') return null;
  try {
    const pattern = new RegExp(operand, 'u');
    return (value) => typeof value === 'string' && pattern.test(value);
  } catch (error) {
    return `expected a condition with a valid pattern (${messageOf(error)})`;
  }
}
