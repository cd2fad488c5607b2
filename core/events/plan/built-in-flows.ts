/**
 * The `flow` of the built-in steps. It is here, and not in their definitions, because loading a configuration, `events move` and a process
 * without pipelines need it, and load no step. So these functions take options that nobody has checked.
 */

import { propertiesOf } from '../../kit/properties.ts';
import type { StepFlow, StepOutput } from './step-flow.ts';

type Options = Readonly<Record<string, unknown>>;

/** They have the clock of a stream. */
const OF_TABLES = { isHeld: true, idleMs: null, keepsTime: true };

export const BUILT_IN_FLOWS = new Map<string, (options: Options) => StepFlow>([
  ['dedupe', deduping],
  ['filter', ({ otherwise }) => ({ outputs: outputs(otherwise, 'otherwise', 'filtered'), keepsTime: true })],
  ['forward', ({ topic }) => ({ outputs: outputs(topic, 'topic', 'all') })],
  ['groupBy', () => ({ ...OF_TABLES, reshapes: true, rekeys: true })],
  ['join', timed],
  ['keep', () => ({ ...OF_TABLES, passesAll: true })],
  ['keyBy', () => ({ passesAll: true, rekeys: true, keepsTime: true })],
  ['lookup', (options) => ({ ...discarding(options), passesAll: true })],
  ['map', mapping],
  ['route', routing],
  ['sample', () => ({ keepsTime: true })],
  ['split', ({ key }) => ({ reshapes: true, rekeys: key != null, keepsTime: true })],
  ['tee', copying],
  ['window', windowing],

  ['cron', scheduled],
  ['file-tail', keyed],
  ['http', (options) => ({ ...keyed(options), ...listening(options) })],
  ['interval', (options) => ticking(options, 'tick')],
  ['replay', keyed],
  ['stdin', keyed],
  ['topic-replay', () => ({ needs: 'eventLog' })],
  ['znode-watch', () => ({ needs: 'tree' })],
]);

function deduping({ by }: Options): StepFlow {
  const stateBy = textsIn(by);
  const comparesIds = stateBy.length === 0 || stateBy.includes('id');
  return { stateBy, keepsTime: true, ...(comparesIds && { ids: { writes: [], dedupes: [null] } }) };
}

function mapping({ key, time }: Options): StepFlow {
  return {
    passesAll: true,
    reshapes: true,
    rekeys: key != null,
    ...(time == null ? { keepsTime: true } : { timeFrom: 'part' }),
  };
}

function keyed({ key }: Options): StepFlow {
  return { keyedBy: textsIn(key)[0] ?? null };
}

function listening({ host = '127.0.0.1', port, path = '/' }: Options): StepFlow {
  const isValid = typeof host === 'string' && typeof port === 'number' && typeof path === 'string';
  return isValid ? { listens: { host, port, path } } : {};
}

function ticking({ type, key, keyPerTick }: Options, defaultType: string): StepFlow {
  return {
    ticks: { type: textsIn(type)[0] ?? defaultType, key: textsIn(key)[0] ?? null, keyPerTick: Boolean(keyPerTick) },
  };
}

function scheduled(options: Options): StepFlow {
  const cron = { schedule: String(options.schedule), timezone: String(options.timezone ?? 'UTC') };
  return { ...ticking(options, 'cron'), cron };
}

function discarding({ by, discarded, late, left, right, table }: Options): StepFlow {
  const selectsTypes = [left, right, table].flatMap(typesIn);
  return {
    stateBy: textsIn(by),
    needsOrder: true,
    ...(selectsTypes.length > 0 && { selectsTypes }),
    keepsTime: true,
    outputs: [...outputs(discarded, 'discarded', 'discarded'), ...outputs(late, 'late', 'discarded')],
  };
}

/** The types that a condition names, as regular expressions. */
function typesIn(condition: unknown): readonly string[] {
  const { all, any: some, not, part, is, isNot, in: among, matches } = propertiesOf(condition);
  const inner = [all, some, not].flat().flatMap((one) => (one === undefined ? [] : typesIn(one)));
  if (part !== 'type') return inner;
  const names = [is, isNot, among].flatMap(textsIn).map((name) => `^${name.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&')}$`);
  return [...inner, ...names, ...textsIn(matches)];
}

function timed(options: Options): StepFlow {
  const { hold, late, idleMs } = options;
  const isHeld = hold == null ? late == null : String(hold) === 'true';
  return { ...discarding(options), isHeld, idleMs: idleMs == null ? null : Number(idleMs) };
}

const DAY_MS = 86_400_000;
const ADDING_RULES: readonly unknown[] = ['count', 'sum', 'mean', 'percentile'];

function windowing(options: Options): StepFlow {
  const { early, tumbling, days, months, aggregates } = options;
  const ofCalendar = months != null ? 28 * DAY_MS : days != null ? DAY_MS : undefined;
  const spanMs = Number(propertiesOf(tumbling).sizeMs ?? ofCalendar);
  const rules = aggregates == null ? ['count'] : Object.values(aggregates).map((rule) => propertiesOf(rule).by);
  return {
    ...timed(options),
    timeFrom: 'window-end',
    isEarly: String(early) === 'true',
    addsUp: rules.some((rule) => ADDING_RULES.includes(rule)),
    ...(spanMs > 0 && { spanMs }),
  };
}

function routing({ rules, otherwise }: Options): StepFlow {
  const ofRules = [rules].flat().flatMap((rule, index) => outputs(propertiesOf(rule).to, `rules[${index}].to`, 'some'));
  return { outputs: [...ofRules, ...outputs(otherwise, 'otherwise', 'some')], keepsTime: true };
}

function copying({ to, where, pass }: Options): StepFlow {
  return {
    outputs: outputs(to, 'to', where === undefined ? 'all' : 'some'),
    passesAll: pass !== false,
    keepsTime: true,
  };
}

function outputs(topics: unknown, option: string, gets: StepOutput['gets']): readonly StepOutput[] {
  return textsIn(topics).map((topic) => ({ topic, option, gets }));
}

function textsIn(value: unknown): readonly string[] {
  return [value].flat().filter((one) => typeof one === 'string');
}
