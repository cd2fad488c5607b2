/** All that a seed decides for a backfill: a definition of the release oracle, its version before a deploy, and its events. */

import type { EventInit } from 'threadkeeper/plugin';
import { isRecord } from '../../../core/events/envelope/envelope.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import type { FunctionName } from '../../release/oracle/functions.ts';
import { type Definition, type Events, planOf } from '../../release/oracle/plan.ts';
import { START_MS } from '../../release/oracle/random-events.ts';
import type { Call, Step } from '../../release/oracle/steps.ts';
import { isRefused } from '../../release/oracle/wrong-tables.ts';
import { Prng } from '../../simulation/prng.ts';

export interface Change
  extends Pick<Definition, 'name' | 'unitMs' | 'size' | 'inputs' | 'isMerged' | 'tables' | 'steps'> {
  readonly seed: number;
  readonly what: string;
  readonly oldSteps: readonly Step[];
  /** The table or the definition that is backfilled. */
  readonly target: string;
  readonly twist: Twist;
  /** Of the option `from`. */
  readonly fromMs: number | null;
  readonly events: Readonly<Record<'beforeDeploy' | 'afterDeploy' | 'meanwhile' | 'afterSwitch', Events>>;
}

/** What a story has beside its change. */
const TWISTS = ['failures', 'from', 'expired events', 'nothing', 'nothing'] as const;
type Twist = (typeof TWISTS)[number];

const WITH_STATE = ['scan', 'dedupe', 'window', 'join', 'lookup', 'combineLatest', 'process', 'groupBy'];
/** Each fits wherever the first one does. */
const OTHER_FUNCTIONS: Partial<Record<FunctionName, FunctionName>> = {
  same: 'digest',
  sometimesNull: 'digest',
  few: 'digest',
  fewOrNone: 'few',
  amount: 'digest',
  amountOrNone: 'amount',
  weight: 'few',
  copies: 'parts',
  parts: 'copies',
  groupOrNull: 'group',
  groupOrNone: 'group',
};
const SPANS = ['sizeMs', 'gapMs', 'withinMs', 'ttlMs', 'historyMs', 'lateMs'];

export function changeOf(seed: number): Change {
  const dice = new Prng(seed);
  const twist = TWISTS[seed % TWISTS.length] as Twist;
  for (;;) {
    const [drawn] = planOf(dice.below(1e9), isRefused).definitions;
    if (drawn === undefined || drawn.tables.length === 0 || drawn.size > 5 || drawn.moves[0].length === 0) continue;
    const definition = adopted(drawn, `flow${seed}`);
    const { name } = definition;
    const own = definition.steps.map((step, at) => named(step, at, name));
    // With this table, the old version has a clock too, and most backfills have something to leave alone.
    const inputs: Step = { on: own.findLastIndex(isEntrance), calls: [['keep', { name: 'inputs' }]] };
    const steps = withFailuresBeforeTables([...(dice.chance(0.8) ? withoutTimedOutputs(own) : own), inputs]);
    const tables = tablesOf(steps, name);
    const targets = tables.slice(0, -1).filter(({ hasHistory }) => hasHistory || twist !== 'from');
    if (targets.length === 0 || !suits(twist, steps)) continue;
    const edits = dice.pick(Object.values(EDITS))(steps, definition);
    if (edits.length === 0) continue;
    const { what, at, step } = dice.pick(edits);
    if (isRefused(steps.with(at, step))) continue;
    const isWhole = twist === 'failures' || (twist !== 'from' && dice.chance(0.2));
    return {
      ...definition,
      seed,
      what: `${what} in s${at}`,
      steps,
      oldSteps: steps.with(at, step),
      tables,
      target: isWhole ? name : dice.pick(targets).name,
      twist,
      fromMs: twist === 'from' ? START_MS + dice.between(1, 10) * definition.unitMs : null,
      events: eventsOf(definition),
    };
  }
}

/** `from` is refused for steps whose state has events of any age. */
function suits(twist: Twist, steps: readonly Step[]): boolean {
  const text = JSON.stringify(steps);
  if (twist === 'from') return !/"(scan|process|groupBy|combineLatest|session|months)"/.test(text);
  return twist !== 'failures' || text.includes('"fails"');
}

/** A value must not depend on the id of a result, which a reprocess changes. A story decides which events expire. */
function adopted(definition: Definition, name: string): Definition {
  const text = JSON.stringify(definition, (member, value) => (member === 'expiresat' ? undefined : value));
  const renamed = text.replaceAll(definition.name, name).replaceAll('"discards"', `"${name}-out"`);
  return JSON.parse(renamed.replaceAll('"withContext"', '"digest"'));
}

function tablesOf(steps: readonly Step[], definition: string): Change['tables'] {
  const keeps = steps.flatMap(({ calls }) => calls.filter(([method]) => method === 'keep'));
  return keeps
    .map(([, options]) => propertiesOf(options))
    .map(({ name, historyMs }) => ({
      name: name ? `${definition}/${name}` : definition,
      hasHistory: Boolean(historyMs),
      // Only `setState` asks, and no change has one.
      hasTotals: false,
    }));
}

/** No step may branch off before a `mapAsync`, and those come first. */
function isEntrance({ calls: [[method]] }: Step): boolean {
  return method === 'from' || method === 'mapAsync';
}

/** The positions of this step, and of all whose values reach it. */
export function upTo(steps: readonly Step[], at: number): readonly number[] {
  const { on, calls } = steps[at] as Step;
  const inputs = [on, ...calls.flat().map((argument) => propertiesOf(argument).stream)];
  return [at, ...inputs.flatMap((one) => (typeof one === 'number' ? upTo(steps, one) : []))];
}

/** Otherwise half of all backfills would be refused. */
function withoutTimedOutputs(steps: readonly Step[]): readonly Step[] {
  const isTimed = (at: number) => /"(process|join|session)"/.test(JSON.stringify(steps[at]));
  return steps.map((step, at) => {
    if (!upTo(steps, at).some(isTimed)) return step;
    const [first = ['keep', { name: `s${at}` }], ...rest] = step.calls.filter(([method]) => method !== 'to');
    return { ...step, calls: [first, ...rest] };
  });
}

/** In a reprocess, a step outside the branch would fail the event for the tables too. Other failures give values that `to` refuses. */
function withFailuresBeforeTables(steps: readonly Step[]): readonly Step[] {
  const before = steps.flatMap(({ calls }, at) => (calls.some(([method]) => method === 'keep') ? upTo(steps, at) : []));
  const callOf = (call: Call, mayFail: boolean): Call => {
    const replace = (member: string, value: unknown): unknown => {
      if (member === 'fails') return mayFail ? 'error' : undefined;
      return propertiesOf(value).schema === 'state' && !mayFail ? undefined : value;
    };
    return JSON.parse(JSON.stringify(call, replace));
  };
  return steps.map(({ on, calls }, at) => {
    const [first, ...rest] = calls.map((call) => callOf(call, before.includes(at) && call[0] !== 'to'));
    return { on, calls: [first as Call, ...rest] };
  });
}

/** With names, no deploy leaves it unclear whose state is whose. Each output says which step has written it. */
function named({ on, calls }: Step, at: number, definition: string): Step {
  const [first, ...rest] = calls.map(([method, ...args]): Call => {
    const options = propertiesOf(args.at(-1));
    if (method === 'to') return [method, `${definition}-out`, { ...options, type: `s${at}` }];
    return WITH_STATE.includes(method)
      ? [method, ...args.slice(0, -1), { ...options, name: `s${at}` }]
      : [method, ...args];
  });
  return { on, calls: [first as Call, ...rest] };
}

/** The step as it was before the deploy. */
interface Edit {
  readonly what: string;
  readonly at: number;
  readonly step: Step;
}

/** A deploy that makes a definition merge needs a reprocess. */
function mayLoseSteps({ isMerged, inputs }: Definition): boolean {
  return !isMerged || inputs.length > 1;
}

const EDITS: Readonly<Record<string, (steps: readonly Step[], definition: Definition) => readonly Edit[]>> = {
  table: (steps, definition) =>
    steps.slice(0, -1).flatMap(({ on, calls }, at): Edit[] => {
      const step: Step = { on, calls: [['to', `${definition.name}-out`, { type: `s${at}` }]] };
      return mayLoseSteps(definition) && calls.some(([method]) => method === 'keep')
        ? [{ what: 'an added table', at, step }]
        : [];
    }),
  step: (steps, definition) =>
    steps.flatMap(({ on, calls: [[method]] }, at): Edit[] => {
      // A history needs its window, and the other input of a join needs a reader.
      const kinds = ['filter', 'map', 'flatMap', ...(mayLoseSteps(definition) ? ['scan', 'dedupe', 'process'] : [])];
      const step: Step = { on, calls: [['tap', { function: 'look' }]] };
      return kinds.includes(method) ? [{ what: `an added ${method}`, at, step }] : [];
    }),
  function: (steps) =>
    editsOf(steps, 'an edited function', (part) => {
      const other = OTHER_FUNCTIONS[part.function as FunctionName];
      if (other !== undefined) return [{ ...part, function: other }];
      return 'function' in part ? [{ ...part, touches: part.touches ? undefined : true }] : [];
    }),
  option: (steps) =>
    editsOf(steps, 'an edited option', (part) =>
      SPANS.filter((span) => span in part).map((span) => ({ ...part, [span]: 2 * Number(part[span]) })),
    ),
};

type Vary = (part: Readonly<Record<string, unknown>>) => readonly object[];

function editsOf(steps: readonly Step[], what: string, vary: Vary): readonly Edit[] {
  return steps.flatMap((step, at) =>
    step.on === null ? [] : variantsOf(step, vary).map((one) => ({ what, at, step: one as Step })),
  );
}

/** Copies of the value, each with one varied object somewhere in it. */
function variantsOf(value: unknown, vary: Vary): readonly unknown[] {
  if (Array.isArray(value))
    return value.flatMap((one, at) => variantsOf(one, vary).map((next) => value.with(at, next)));
  if (!isRecord(value)) return [];
  const inner = Object.entries(value).flatMap(([name, one]) =>
    variantsOf(one, vary).map((next) => ({ ...value, [name]: next })),
  );
  return [...vary(value), ...inner];
}

/** Whether it merges several partitions. */
export function meets({ isMerged, inputs }: Pick<Definition, 'isMerged' | 'inputs'>): boolean {
  return isMerged && inputs.reduce((sum, { partitions }) => sum + partitions, 0) > 1;
}

function eventsOf(definition: Definition): Change['events'] {
  const { moves, backlog } = definition;
  const rounds = [moves[0][0], backlog ?? moves[1][0], moves[1][2]].map((move) =>
    // An open dead letter would refuse the backfill.
    only(move !== undefined && 'events' in move ? move.events : {}, ({ data }) => {
      const { at, isInvalid } = propertiesOf(data);
      return at !== 'never' && isInvalid !== true;
    }),
  );
  const [beforeDeploy = {}, second = {}, afterSwitch = {}] = rounds;
  const afterDeploy = only(second, (_, at, all) => at < all.length / 3);
  const newestMs = Math.max(...[beforeDeploy, afterDeploy].flatMap((round) => Object.values(round).flat().map(timeOf)));
  // A reprocess has all events at once. So where partitions meet, it would put a late one before those that a backfill has already read.
  const mayCome = (event: EventInit) => !meets(definition) || timeOf(event) > newestMs;
  const meanwhile = only(second, (event, at, all) => at >= all.length / 3 && mayCome(event));
  return { beforeDeploy, afterDeploy, meanwhile, afterSwitch };
}

function only(events: Events, isKept: (event: EventInit, at: number, all: readonly EventInit[]) => boolean): Events {
  return Object.fromEntries(Object.entries(events).map(([topic, list]) => [topic, list.filter(isKept)]));
}

/** An event that fails or has expired moves no clock, so the copies of a story need an `advanceTime` to get the same watermark. */
export function advancesFirst({ twist }: Change): boolean {
  return twist === 'failures' || twist === 'expired events';
}

/** The latest time of the events before the switch. */
export function newestMsOf({ events: { beforeDeploy, afterDeploy, meanwhile } }: Change): number {
  return Math.max(
    START_MS,
    ...[beforeDeploy, afterDeploy, meanwhile].flatMap((all) => Object.values(all).flat().map(timeOf)),
  );
}

function timeOf({ data, time }: EventInit): number {
  return Number(propertiesOf(data).at ?? Date.parse(String(time)));
}
