/**
 * The `use` of a step: the name or the path of a plugin, or the plugin itself where a program writes it into its configuration: an
 * object that one of the `define…` functions made or, for a handler, the function that handles an event.
 */

import type { StepFlow } from '../../../../core/events/plan/step-flow.ts';
import type { Plugin } from '../../../../core/hooks/define.ts';
import type { Handler } from '../../../../core/hooks/steps.ts';
import { type Field, type Fields, textLike, type Written, written } from '../../../../core/kit/fields.ts';
import { hasHandlerFile, isPlugin } from '../plugins/is-plugin.ts';

export interface StepConfig {
  readonly use: string;
  /** The plugin itself, if a program passed it instead of a name or path. `use` is then its name. */
  readonly inline?: Plugin;
  readonly options: unknown;
  /** Only for a generator, and absent unless it is set. */
  readonly quietMs?: number;
  /** The generator stands for the `schedules` of the handler's definition, and its `options` are their list. */
  readonly isOfHandler?: true;
  /** @internal The generator merges the partitions for the pipeline's operators (merged-operators.ts). */
  readonly isOfOperators?: true;
  /** @internal What its plugin declares, once that is loaded. */
  readonly flow?: StepFlow;
}

/** A handler as one function: it is called for each event. */
export type HandleFunction = NonNullable<Handler['handle']>;

const name = textLike({ expected: 'the name or the path of a plugin' });

export const stepUse: Field<string | Plugin> = {
  ...name,
  read(value, path, issues) {
    if (isPlugin(value)) return value;
    if (typeof value === 'string') return name.read(value, path, issues);
    const expected = 'the name or the path of a plugin, or what defineHandler and the like return';
    issues.push({ message: `expected ${expected}, found ${JSON.stringify(value) ?? String(value)}`, path });
    return undefined;
  },
};

export const handlerUse: Field<string | Plugin | HandleFunction> = {
  ...name,
  // A function has no type at run time; what it returns is checked for each event.
  read: (value, path, issues) =>
    typeof value === 'function' ? (value as HandleFunction) : stepUse.read(value, path, issues),
};

/** A step's settings. What `use` accepts can stand for `{ use }`. */
export function step<Shape extends Fields>(settings: Shape): Field<Written<Shape>> {
  const long = written(settings);
  return {
    expected: 'the name or the path of a plugin, or an object with use',
    schema: (annotate) => ({ anyOf: [long.schema?.(annotate), name.schema?.(annotate)] }),
    read(value, path, issues) {
      const isShort = typeof value === 'string' || typeof value === 'function' || isPlugin(value);
      return long.read(isShort ? { use: value } : value, path, issues);
    },
  };
}

interface StepValues {
  readonly use?: string | Plugin | HandleFunction;
  readonly options?: unknown;
}

/** @param functionName  the name for a plain function */
export function stepOf(given: StepValues | null | undefined, functionName = 'handler'): StepConfig | null {
  if (given?.use === undefined) return null;
  const { use, options } = given;
  if (typeof use === 'string') return { use, options };
  const inline = inlinePlugin(use, functionName);
  return { use: inline.name, options, inline };
}

/** Whether worker threads can load the step: it has a name or a path, or its definition has `file`. */
export function isImportable({ inline }: StepConfig): boolean {
  return inline === undefined || hasHandlerFile(inline);
}

/** Functions and their plugins: the same function is the same plugin in every configuration that is loaded. */
const wrapped = new WeakMap<HandleFunction, Plugin>();

/** @param name  names the plugin of a plain function, whose own name is usually just `use` */
function inlinePlugin(use: Plugin | HandleFunction, name: string): Plugin {
  if (typeof use !== 'function') return use;
  const recipe = { create: () => ({ handle: use }) };
  const plugin = wrapped.get(use) ?? {
    name,
    apply: ({ hooks }) => hooks.handler.for(name).tap(() => recipe),
    functions: [use],
  };
  wrapped.set(use, plugin);
  return plugin;
}
