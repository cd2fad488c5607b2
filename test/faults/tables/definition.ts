/** Writes a story's tables as a user would: with `definePipeline`, and with no option of time. */

import { definePipeline, type PipelineOptions, type ReversibleRule, type Stream } from 'threadkeeper/streams';
import { unchecked } from '../../support/unchecked.ts';
import {
  JOIN_WITHIN_MS,
  NOTHING,
  QUIET_MS,
  type Rule,
  type Step,
  type Table,
  type Topic,
  TTL_MS,
  USER,
  type Value,
  type WindowStep,
} from './story.ts';

export const NAME = 'p';
export const OUTPUT = 'out';

/** Only the steps that can take null get one. */
type Values = Stream<Value>;

const amountOf = ({ amount }: Value): number => amount;

const RULES = {
  count: { by: 'count' },
  large: { by: 'count', where: USER.isLarge },
  max: { by: 'max', of: amountOf },
  mean: { by: 'mean', of: amountOf },
  first: { by: 'first', of: amountOf },
  last: { by: 'last', of: amountOf },
  distinct: { by: 'distinct', of: USER.groupOf },
  top: { by: 'top', of: USER.groupOf, max: 2 },
} satisfies Record<Exclude<Rule, 'reduce'>, ReversibleRule<Value>>;

function aggregatesOf(rules: readonly Rule[]) {
  const chosen = Object.entries(RULES).filter(([name]) => rules.some((rule) => rule === name));
  return { amount: { by: 'sum', of: amountOf }, ...Object.fromEntries(chosen) } as const;
}

function windowed(values: Values, { name, kind, early, rules }: WindowStep): Stream<unknown> {
  if ('sliding' in kind) return values.window(kind, { name }).aggregate(aggregatesOf(rules));
  const windows = values.window(kind, { name, early });
  if (!rules.includes('reduce')) return windows.aggregate(aggregatesOf(rules));
  return windows.reduce(USER.add, NOTHING).map(({ value, ...window }) => ({ ...window, ...value }));
}

function after(values: Values, step: Step, input: (topic: Topic) => Values): Stream<unknown> {
  const rows = () => input('rows');
  const paired = ({ left, right }: { left: Value | null; right: Value | null }) => USER.paired(left, right);
  switch (step.type) {
    case 'filter':
      return step.isDefault ? values.filter(USER.accepts) : values.filter(USER.accepts, { deletes: step.deletes });
    case 'map':
      return values.map((value) => USER.scaled(value, step.factor));
    case 'wrap':
      return values.map(USER.wrapped);
    case 'dedupe':
      return values.dedupe({ name: step.name });
    case 'merge':
      return values.merge(input('hits'));
    case 'expire':
      return unchecked(values.keep({ name: step.name, ttlMs: TTL_MS }));
    case 'flatMap':
      return values.flatMap(USER.copies);
    case 'keyBy':
      return values.keyBy(step.by === 'group' ? USER.groupOf : ({ start }, { key }) => `${key}/${start}`);
    case 'to':
      return values.to(OUTPUT);
    case 'window':
      return windowed(values, step);
    case 'groupBy':
      return values.groupBy(USER.groupOf, { name: step.name }).aggregate(aggregatesOf(step.rules));
    case 'scan':
      return values.scan(USER.add, NOTHING, { name: step.name });
    case 'process':
      return values.process<Value, Value>({
        name: step.name,
        handle(value, { state }) {
          const total = USER.add(state ?? NOTHING, value);
          return { state: total, emit: [total], timers: { quiet: { afterMs: QUIET_MS } } };
        },
        onTimer: () => ({ state: null, emit: [NOTHING] }),
      });
    case 'join': {
      const present = rows().filter((row) => row !== null);
      return values.join(present, { name: step.name, withinMs: JOIN_WITHIN_MS }).map(paired);
    }
    case 'lookup':
      return values.lookup(rows(), { name: step.name }).map(paired);
    case 'combineLatest':
      return values.combineLatest(rows(), { name: step.name }).map(paired);
  }
}

export function definitionOf(tables: readonly Table[], options: PipelineOptions = {}) {
  const build: Parameters<typeof definePipeline>[1] = (from) => {
    const shared = new Map<string, Values>();
    const streamOf = (topic: Topic, steps: readonly Step[]): Values => {
      const [id, last] = [JSON.stringify([topic, steps]), steps.at(-1)];
      const create = () =>
        last ? after(streamOf(topic, steps.slice(0, -1)), last, (other) => streamOf(other, [])) : from(topic);
      const stream: Values = shared.get(id) ?? unchecked(create());
      shared.set(id, stream);
      return stream;
    };
    for (const { name, from: topic, steps, historyMs } of tables) streamOf(topic, steps).keep({ name, historyMs });
  };
  return definePipeline(NAME, build, options);
}
