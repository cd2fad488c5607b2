/** Runs a stream's function, and notes each step that it asks for. */

import { messageOf, type TopicRef } from 'threadkeeper/plugin';
import { topicName } from '../../core/hooks/topic-definition.ts';
import { KINDS, type Kind, type Method } from './kinds.ts';
import { isIrreversible, sqlForGroups } from './sql-advice.ts';
import type { StepPlan } from './step.ts';
import type { Origin } from './steps/origin.ts';
import { aggregating, reducing } from './steps/rules.ts';
import { isSliding } from './steps/sliding.ts';
import type { From } from './types.ts';

export interface Call {
  readonly kind: Kind;
  readonly plan: StepPlan;
  /** The positions of the steps before it. */
  readonly inputs: readonly number[];
  /** By input: the position of the `keep` to which it is chained, if any. */
  readonly keptBy?: readonly (number | undefined)[];
  /** Its arguments, without streams. */
  readonly args: readonly unknown[];
  /** The objects with its options, as they were given. Those of `mapAsync` are missing, because only the app's thread uses them. */
  readonly options: readonly unknown[];
}

/** @returns the steps, each after its inputs @throws TypeError */
export function callsOf(build: (from: From) => unknown): readonly Call[] {
  const builder = new Builder();
  const read = (topic: TopicRef, options?: object) =>
    builder.add({ kind: 'from', inputs: [], args: [topicName(topic)], options: [options] }, () =>
      KINDS.from.plan(topic, options),
    );
  // The public types are checked by the compiler, and the same rules by the plans.
  const result = build(read as unknown as From);
  builder.isOpen = false;
  if (result instanceof Promise) throw new TypeError('its function has returned a promise. It has to be synchronous');
  return builder.calls;
}

const ONLY_CHANGE: readonly Kind[] = ['map', 'filter', 'tap'];

class Builder {
  readonly calls: Call[] = [];
  readonly #positions = new Map<unknown, number>();
  /** For the streams that `keep` has returned: its position. */
  readonly #keeps = new Map<unknown, number>();
  isOpen = true;

  add(call: Omit<Call, 'plan' | 'inputs'> & { readonly inputs: readonly unknown[] }, plan: () => StepPlan): Chain {
    try {
      if (!this.isOpen) throw new TypeError('its stream is complete: add steps only inside definePipeline');
      const inputs = call.inputs.map((input) => this.#positionOf(input));
      this.calls.push({ ...call, inputs, keptBy: call.inputs.map((input) => this.#keeps.get(input)), plan: plan() });
    } catch (cause) {
      throw new TypeError(`${call.kind}: ${messageOf(cause)}`, { cause });
    }
    const chain = new Chain(this);
    // A `keep` passes on the values that it gets.
    const isKeep = call.kind === 'keep';
    this.#positions.set(chain, isKeep ? this.#positionOf(call.inputs[0]) : this.calls.length - 1);
    if (isKeep) this.#keeps.set(chain, this.calls.length - 1);
    return chain;
  }

  /** The step that has made a stream's values, without the steps that only change, drop or look at them. */
  originOf(stream: Chain): Origin | undefined {
    return this.#firstInputsOf(stream).find(({ kind }) => !ONLY_CHANGE.includes(kind));
  }

  /** The window whose results a `filter` takes back from this stream, if any. */
  filteredWindowOf(stream: Chain): Origin | undefined {
    const calls = this.#firstInputsOf(stream);
    const at = calls.findIndex(({ kind }) => ![...ONLY_CHANGE, 'lookup', 'dedupe'].includes(kind));
    const [window, between] = [calls[at], calls.slice(0, at)];
    // Behind a step with state, a window takes no late value, unless it has `lateMs`.
    const mayChange = window?.plan.repeatsResults || between.every(({ plan }) => !plan.hasState);
    return mayChange && between.some(({ plan }) => plan.removesFor === 'withdrawn') ? window : undefined;
  }

  topicOf(stream: Chain): string {
    return this.#firstInputsOf(stream).at(-1)?.plan.topic ?? '';
  }

  /** The stream's step, its first input, and so on. */
  #firstInputsOf(stream: Chain): readonly Call[] {
    const calls: Call[] = [];
    for (let call = this.calls[this.#positionOf(stream)]; call !== undefined; call = this.calls[call.inputs[0] ?? -1])
      calls.push(call);
    return calls;
  }

  #positionOf(stream: unknown): number {
    const position = this.#positions.get(stream);
    if (position !== undefined) return position;
    throw new TypeError('expected a stream from the same definePipeline. To use a topic, pass from(topic)');
  }
}

interface Extras extends Partial<Pick<Call, 'options'>> {
  /** The streams that a step takes beside its own. */
  readonly others?: readonly unknown[];
}

/** A `Stream` at run time. */
class Chain implements Record<Method, unknown> {
  readonly #builder: Builder;

  constructor(builder: Builder) {
    this.#builder = builder;
  }

  filter(accepts: unknown, options?: unknown): Chain {
    return this.#next('filter', [accepts], () => KINDS.filter.plan(accepts, options, this.#builder.originOf(this)), {
      options: [options],
    });
  }

  map(change: unknown): Chain {
    return this.#next('map', [change], () => KINDS.map.plan(change));
  }

  mapAsync(call: unknown, options?: unknown): Chain {
    return this.#next('mapAsync', [call], () => KINDS.mapAsync.plan(call, options));
  }

  tap(look: unknown): Chain {
    return this.#next('tap', [look], () => KINDS.tap.plan(look));
  }

  flatMap(expand: unknown): Chain {
    return this.#next('flatMap', [expand], () => KINDS.flatMap.plan(expand));
  }

  keyBy(key: unknown): Chain {
    return this.#next('keyBy', [key], () => KINDS.keyBy.plan(key));
  }

  scan(add: unknown, seed: unknown, options?: unknown): Chain {
    return this.#next('scan', [add, seed], () => KINDS.scan.plan(add, seed, options), { options: [options] });
  }

  dedupe(options?: object): Chain {
    return this.#next('dedupe', [options], () => KINDS.dedupe.plan(options), { options: [options] });
  }

  merge(...others: unknown[]): Chain {
    return this.#next('merge', [], KINDS.merge.plan, { others });
  }

  window(kind: unknown, options?: unknown) {
    if (isSliding(kind))
      return this.#reversible('sliding', kind, options, (rules) => KINDS.sliding.plan(kind, options, rules));
    return {
      aggregate: (rules: unknown) =>
        this.#next('window', [kind, rules], () => KINDS.window.plan(kind, options, aggregating(rules)), {
          options: [kind, options, { aggregate: rules }],
        }),
      reduce: (...args: unknown[]) =>
        this.#next('window', [kind, args], () => KINDS.window.plan(kind, options, reducing(kind, options, args)), {
          options: [kind, options],
        }),
    };
  }

  groupBy(by: unknown, options?: unknown) {
    return this.#reversible('groupBy', by, options, (rules) => KINDS.groupBy.plan(by, options, rules));
  }

  join(other: unknown, options: unknown): Chain {
    return this.#next('join', [options], () => KINDS.join.plan(options), { others: [other], options: [options] });
  }

  lookup(table: unknown, options?: { by?: unknown }): Chain {
    return this.#next('lookup', options?.by === undefined ? [] : [options.by], () => KINDS.lookup.plan(options), {
      others: [table],
      options: [options],
    });
  }

  combineLatest(other: unknown, options?: unknown): Chain {
    return this.#next('combineLatest', [], () => KINDS.combineLatest.plan(options), {
      others: [other],
      options: [options],
    });
  }

  process(processor: { handle?: unknown; onTimer?: unknown }): Chain {
    return this.#next('process', [processor?.handle, processor?.onTimer], () => KINDS.process.plan(processor));
  }

  to(topic: TopicRef, options?: object): Chain {
    const earlier = () =>
      this.#builder.calls.filter(({ kind, plan }) => kind === 'to' && plan.topic === topicName(topic));
    this.#next('to', [], () => KINDS.to.plan(topic, options, earlier().length), { options: [options] });
    return this;
  }

  keep(options?: unknown): Chain {
    const plan = () => KINDS.keep.plan(options, this.#builder.originOf(this), this.#builder.filteredWindowOf(this));
    return this.#next('keep', [], plan, { options: [options] });
  }

  /** What follows a step whose aggregates take values back. */
  #reversible(kind: Kind, first: unknown, options: unknown, plan: (rules: unknown) => StepPlan) {
    const sqlFor = (by: unknown): string =>
      kind === 'groupBy' && isIrreversible(by) ? `. ${sqlForGroups(this.#builder.topicOf(this), by)}` : '';
    const planWithAdvice = (rules: unknown): StepPlan => {
      try {
        return plan(rules);
      } catch (cause) {
        const by = Object.values(rules ?? {})
          .map((rule) => rule?.by)
          .find(isIrreversible);
        throw new TypeError(messageOf(cause) + sqlFor(by), { cause });
      }
    };
    return {
      aggregate: (rules: unknown) =>
        this.#next(kind, [first, rules], () => planWithAdvice(rules), {
          options: [first, options, { aggregate: rules }],
        }),
      reduce(): never {
        throw new TypeError(
          `${kind}: reduce cannot take a value back. Use aggregate, and compute the rest in a map${sqlFor('reduce')}`,
        );
      },
    };
  }

  #next(kind: Kind, args: readonly unknown[], plan: () => StepPlan, { others = [], options = [] }: Extras = {}): Chain {
    return this.#builder.add({ kind, args, options, inputs: [this, ...others] }, plan);
  }
}
