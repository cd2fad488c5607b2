/**
 * The options that an operator's state was written under, as one entry of that state (E36).
 *
 * State without the entry counts as current. A change never stops the operator: it is logged once, with what it does to open state.
 */

import { STEP_LIST_ENTRY } from '../events/operators/state-log.ts';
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
  const advice =
    'To compute everything under the new options, run "threadkeeper events reprocess". For the tables of a stream, "threadkeeper events backfill" is enough';
  return { text: [what, ...sentences, advice].join('. '), touchesState: true };
}

interface StateDefinitionOptions<Options> {
  readonly options: Options;
  readonly effects: ChangeEffects<Options>;
  readonly log: PluginLog;
}

export class StateDefinition<Options extends object> {
  readonly #given: StateDefinitionOptions<Options>;
  /** @internal As JSON. An object would cost each event a comparison, because a table may hand out copies. */
  readonly text: string;
  readonly #logged = new Set<string>();

  constructor(given: StateDefinitionOptions<Options>) {
    this.#given = given;
    this.text = textOf(given.options);
  }

  /** Call it before you change the state. @returns the options that the state had, as JSON values, if they were others */
  record(state: StateStore): Options | null {
    const stored = state.get(STEP_LIST_ENTRY);
    if (stored === this.text) return null;
    state.put(STEP_LIST_ENTRY, this.text);
    const earlier = this.#differing(stored);
    if (earlier !== null) this.#report(earlier.change);
    return earlier?.options ?? null;
  }

  /** As `record`, but it changes nothing. */
  earlier(state: StateStore): Options | null {
    return this.#differing(state.get(STEP_LIST_ENTRY))?.options ?? null;
  }

  #differing(stored: unknown): { readonly options: Options; readonly change: DefinitionChange } | null {
    const { effects, options } = this.#given;
    const before = typeof stored === 'string' ? parsed(stored) : {};
    const change = describeChange(effects, before, options);
    return change === null ? null : { options: { ...asStored(options), ...before } as Options, change };
  }

  #report({ text, touchesState }: DefinitionChange): void {
    if (this.#logged.has(text)) return;
    this.#logged.add(text);
    this.#given.log[touchesState ? 'warn' : 'info'](text);
  }
}

/** A row of `lookup` can take the entry's place, because its key comes from outside. */
function parsed(text: string): StoredOptions {
  try {
    return asStored(JSON.parse(text));
  } catch {
    return {};
  }
}

function asStored(options: unknown): StoredOptions {
  return isPlain(options) ? JSON.parse(textOf(options)) : {};
}

/** An option that is not set counts as null, so that setting it later is a change. */
function textOf(options: object): string {
  return JSON.stringify(Object.fromEntries(Object.entries(options).map(([name, value]) => [name, value ?? null])));
}
