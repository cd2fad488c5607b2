/** What the built-in steps do with the `type` of events. time/type-reach.ts follows it. It is JSON, because other pools ask for it. */

import { propertiesOf } from '../../kit/properties.ts';

export interface TypeOutput {
  /** Null: the next step. */
  readonly topic: string | null;
  /** The types that the step gives to events. Null: any. */
  readonly own: readonly string[] | null;
  /** The condition for events that may go there with the type that they have. Absent if none does. */
  readonly passes?: unknown;
}

export interface StepTypes {
  readonly outputs: readonly TypeOutput[];
  /** The condition for events that move its clock, or can be late for it. Absent if it has no clock. */
  readonly clock?: unknown;
}

export interface TypeFlow {
  /** The operators, and then the handler. Null for a step that declares nothing. */
  readonly steps: readonly (StepTypes | null)[];
  /** The topic for what the last step passes on. */
  readonly to: string | null;
}

type Options = Readonly<Record<string, unknown>>;

/** A condition that every event meets. */
const ALWAYS = { all: [] };
const PASSES: TypeOutput = { topic: null, own: [], passes: ALWAYS };

/** They take the options that the step's schema has read. */
export const BUILT_IN_TYPES = new Map<string, (options: Options) => StepTypes>([
  ['dedupe', () => ({ outputs: [PASSES] })],
  ['filter', filtering],
  ['forward', ({ topic, type }) => ({ outputs: [{ ...retyping(type), topic: String(topic) }] })],
  ['groupBy', () => ({ outputs: [retyping('group')], clock: ALWAYS })],
  ['join', joining],
  ['keep', () => ({ outputs: [PASSES], clock: ALWAYS })],
  ['keyBy', () => ({ outputs: [PASSES] })],
  ['lookup', ({ discarded }) => ({ outputs: [PASSES, ...copies(discarded)] })],
  ['map', ({ type }) => ({ outputs: [retyping(type)] })],
  ['route', routing],
  ['sample', () => ({ outputs: [PASSES] })],
  // An event without a list passes as it is.
  ['split', ({ type }) => ({ outputs: [PASSES, retyping(type)] })],
  ['tee', ({ to, where }) => ({ outputs: [PASSES, ...copies(to, jsonOf(where))] })],
  [
    'window',
    ({ type, late, discarded }) => ({ outputs: [retyping(type), ...copies([late, discarded])], clock: ALWAYS }),
  ],
]);

function filtering({ where, otherwise }: Options): StepTypes {
  const passes = jsonOf(where);
  return { outputs: [{ ...PASSES, passes }, ...copies(otherwise, { not: passes })] };
}

function joining({ left, right, type, discarded }: Options): StepTypes {
  const clock = { any: [jsonOf(left), jsonOf(right)] };
  return { outputs: [retyping(type), { ...PASSES, passes: { not: clock } }, ...copies(discarded)], clock };
}

function routing({ rules, otherwise }: Options): StepTypes {
  const ofRules = [rules].flat().map(propertiesOf);
  return { outputs: [PASSES, ...copies(otherwise), ...ofRules.flatMap(({ to, where }) => copies(to, jsonOf(where)))] };
}

function retyping(type: unknown): TypeOutput {
  return typeof type === 'string' ? { topic: null, own: [type] } : PASSES;
}

function copies(topics: unknown, passes: unknown = ALWAYS): readonly TypeOutput[] {
  return [topics].flat().flatMap((topic) => (typeof topic === 'string' ? { topic, own: [], passes } : []));
}

/** The schema has made a function of the condition, whose JSON is what the user wrote. */
function jsonOf(condition: unknown): unknown {
  return JSON.parse(JSON.stringify(condition ?? ALWAYS));
}
