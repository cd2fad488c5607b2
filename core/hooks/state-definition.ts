/**
 * The options that an operator's state was written under, as one entry of that state (E36).
 *
 * State without the entry counts as current. A change never stops the operator: it is logged once, with what it does to open state.
 */

import { DEFINITION_ENTRY } from '../events/operators/state-log.ts';
import type { StateStore } from '../events/operators/state-table.ts';
import { differences, isPlain } from '../events/plan/differences.ts';
import type { PluginLog } from './steps.ts';

/** For each option: a sentence on what a change does to open state, or null if it does nothing. */
export type ChangeEffects<Options = Record<string, unknown>> = Readonly<Record<keyof Options, string | null>>;

type StoredOptions = Readonly<Record<string, unknown>>;

export interface DefinitionChange {
  /** It names options, and none of their values, which may be secrets. */
  readonly text: string;
  readonly touchesState: boolean;
}

/** Null if nothing differs. An option that `before` lacks did not exist then, and counts as unchanged. */
export function describeChange(effects: ChangeEffects, before: unknown, after: unknown): DefinitionChange | null {
  const [old, wanted] = [asStored(before), asStored(after)];
  const changed = Object.keys(effects)
    .filter((option) => Object.hasOwn(old, option))
    .map((option) => ({ keys: differences(old[option], wanted[option], option), effect: effects[option] }))
    .filter(({ keys }) => keys.length > 0);
  if (changed.length === 0) return null;
  const what = `its options have changed (${changed.flatMap(({ keys }) => keys).join(', ')})`;
  const sentences = [...new Set(changed.flatMap(({ effect }) => effect ?? []))];
  if (sentences.length === 0) return { text: `${what}. Its state continues as it is`, touchesState: false };
  const advice = 'To compute everything under the new options, run "threadkeeper events reprocess"';
  return { text: [what, ...sentences, advice].join('. '), touchesState: true };
}

interface StateDefinitionOptions<Options> {
  readonly options: Options;
  readonly effects: ChangeEffects<Options>;
  readonly log: PluginLog;
}

export class StateDefinition<Options extends object> {
  readonly #given: StateDefinitionOptions<Options>;
  readonly #current: StoredOptions;
  /** Stored values that equal the current options. Each partition has its own. */
  readonly #equal = new WeakSet<object>();
  readonly #logged = new Set<string>();

  constructor(given: StateDefinitionOptions<Options>) {
    this.#given = given;
    this.#current = asStored(given.options);
    this.#equal.add(this.#current);
  }

  /** Call it before you change the state. @returns the options that the state had, as JSON, if they were others */
  record(state: StateStore): Options | null {
    const stored = state.get(DEFINITION_ENTRY);
    if (this.#equal.has(stored as object)) return null;
    if (isPlain(stored) && differences(stored, this.#current).length === 0) {
      this.#equal.add(stored);
      return null;
    }
    state.put(DEFINITION_ENTRY, this.#current);
    const change = describeChange(this.#given.effects, stored, this.#current);
    if (change === null) return null;
    this.#report(change);
    return { ...this.#current, ...asStored(stored) } as Options;
  }

  /** As `record`, but it changes nothing. */
  earlier(state: StateStore): Options | null {
    const stored = state.get(DEFINITION_ENTRY);
    const change = describeChange(this.#given.effects, stored, this.#current);
    return change === null ? null : ({ ...this.#current, ...asStored(stored) } as Options);
  }

  #report({ text, touchesState }: DefinitionChange): void {
    if (this.#logged.has(text)) return;
    this.#logged.add(text);
    this.#given.log[touchesState ? 'warn' : 'info'](text);
  }
}

function asStored(options: unknown): StoredOptions {
  return isPlain(options) ? JSON.parse(JSON.stringify(options)) : {};
}
