/**
 * The one check that a public call or definition has only options that it knows. An ignored option fails in silence, and often
 * destructively: `cancel({ key, eventId })` would cancel all events of the key. An option that is `undefined` counts as absent.
 */

import { nearestName } from './nearest-name.ts';

/** Says where an unknown option belongs, if it can tell. */
type Advice = (name: string) => string | undefined;

/**
 * Refuses an option that is not in `known`, and suggests the nearest name. Use it in your own `define…` function.
 * @param call  begins the message, as in `cancel has no option "eventId": use key, id`
 * @throws TypeError, also if `options` is neither an object nor absent
 */
export function checkOptionNames(call: string, options: unknown, known: readonly string[], advice?: Advice): void {
  const fault = faultInOptionNames(options, known, advice);
  if (fault !== null) throw new TypeError(`${call} ${fault}`);
}

/** Marks each member of a type, so that the compiler notices one that is added. An `internal` one is known, but not suggested. */
export type Members<Options> = Readonly<Record<keyof Options, 'public' | 'internal'>>;

/** Like `checkOptionNames`, for options of which users see only some. */
export function checkMembers(call: string, options: unknown, members: Readonly<Record<string, string>>): void {
  const isInternal = (name: string): boolean => members[name] === 'internal';
  const known = Object.keys(members).filter((name) => !isInternal(name));
  const own = typeof options === 'object' && options !== null && Object.entries(options);
  checkOptionNames(call, own ? Object.fromEntries(own.filter(([name]) => !isInternal(name))) : options, known);
}

/** @returns what is wrong, or null. It allocates nothing for valid options, because calls such as `request` are frequent */
export function faultInOptionNames(options: unknown, known: readonly string[], advice?: Advice): string | null {
  if (options === undefined || options === null) return null;
  if (typeof options !== 'object') return `needs an object for its options, found a ${typeof options}`;
  for (const name in options) {
    if (known.includes(name) || !Object.hasOwn(options, name) || Reflect.get(options, name) === undefined) continue;
    const fault = `has no option ${JSON.stringify(name)}: ${known.length > 0 ? `use ${known.join(', ')}` : 'it takes none'}`;
    const near = nearestName(name, known);
    const hint = advice?.(name) ?? (near === null ? undefined : `Did you mean ${near}?`);
    return hint === undefined ? fault : `${fault}. ${hint}`;
  }
  return null;
}
