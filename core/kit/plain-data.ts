/**
 * Says what a trip through JSON does to a value. Every place that stores a user's value asks here.
 *
 * | the value | comes back | a state | an event, a result and all else |
 * |---|---|---|---|
 * | plain data: a string, a finite number, a boolean, null, and lists and plain objects of those | equal | takes it | takes it |
 * | has `toJSON`, as a Date, a Temporal value or a URL has | in that form | refuses it | takes it |
 * | an instance with all its data in public fields | as a plain object | refuses it | takes it |
 * | anything else | with a loss | refuses it | refuses it |
 */

/** What JSON does to one part of a value. */
export interface Change {
  /** Such as `a Map`. */
  readonly what: string;
  /** False: its data comes back, but not its class. */
  readonly isLoss: boolean;
  readonly advice?: string | undefined;
  /** A loss that structured clone would not keep either, and might hide. */
  readonly isOpaque?: boolean;
}

export interface FoundChange {
  readonly change: Change;
  /** The names and indexes that lead to that part. */
  readonly path: string[];
}

/** In a list, JSON writes null for it. */
export const GAP: Change = { what: 'undefined', isLoss: true };
export const TOO_DEEP: Change = { what: 'nested too deeply', isLoss: true };
const CYCLE: Change = { what: 'a cycle', isLoss: true };
const BYTES: Change = { what: 'bytes', isLoss: true, advice: "use toString('base64')" };
const PROMISE: Change = { what: 'a promise', isLoss: true, advice: 'await it', isOpaque: true };
const DATE: Change = { what: 'a Date', isLoss: false, advice: 'store getTime() or toISOString()' };
const CLONED = new Set(['Map', 'Set', 'RegExp', 'Error', 'ArrayBuffer', 'Number', 'String', 'Boolean', 'BigInt']);

interface Search {
  readonly counts: (change: Change) => boolean;
  readonly depthMax: number;
  readonly above: Set<object>;
}

/** It ends the walk through a cycle. */
const PLAIN_DEPTH_MAX = 200;

/**
 * Whether JSON gives back an equal value. A field that is undefined counts as absent. Ask this before `findChange`: it allocates nothing,
 * and checks a list of records in one call.
 */
export function isPlainData(value: unknown, depth = 0): boolean {
  const list: readonly unknown[] | null = Array.isArray(value) ? value : null;
  if (list !== null && (depth >= PLAIN_DEPTH_MAX || Object.getPrototypeOf(list) !== Array.prototype)) return false;
  const level = list === null ? depth : depth + 1;
  for (let at = 0; at < (list?.length ?? 1); at += 1) {
    const one = list === null ? value : list[at];
    if (typeof one === 'string' || typeof one === 'boolean' || one === null || Number.isFinite(one)) continue;
    if (Array.isArray(one)) {
      if (isPlainData(one, level)) continue;
      return false;
    }
    if (typeof one !== 'object' || level >= PLAIN_DEPTH_MAX || Object.getPrototypeOf(one) !== Object.prototype)
      return false;
    for (const name in one) {
      const field: unknown = one[name as keyof object];
      if (field == null || typeof field === 'string' || typeof field === 'boolean' || Number.isFinite(field)) continue;
      if (!isPlainData(field, level + 1)) return false;
    }
  }
  return true;
}

/** Finds the first change that counts. A field that is undefined counts as absent. @throws what a getter or `toJSON` throws */
export function findChange(whole: unknown, counts: Search['counts'], depthMax: number): FoundChange | null {
  return whole === undefined ? null : searchIn(whole, { counts, depthMax, above: new Set() });
}

function searchIn(value: unknown, search: Search): FoundChange | null {
  if (!hasJsonForm(value)) return searchInForm(value, search);
  const change = changeByForm(value);
  if (search.counts(change)) return { change, path: [] };
  // A Date's form is a string, and slow to make.
  const form = change === DATE ? undefined : value.toJSON('');
  return form === undefined ? null : searchInForm(form, search);
}

function searchInForm(value: unknown, search: Search): FoundChange | null {
  const change = endOf(value, search) ?? changeOf(value);
  if (change !== null && search.counts(change)) return { change, path: [] };
  if (typeof value !== 'object' || value === null || change?.isLoss) return null;
  const isList = Array.isArray(value);
  search.above.add(value);
  for (const name of isList ? value.keys() : Object.keys(value)) {
    const inner: unknown = Reflect.get(value, name);
    const found = inner === undefined && !isList ? null : searchIn(inner, search);
    if (found === null) continue;
    found.path.unshift(String(name));
    return found;
  }
  search.above.delete(value);
  return null;
}

/** Why the search cannot enter this value. */
function endOf(value: unknown, { above, depthMax }: Search): Change | null {
  if (typeof value !== 'object' || value === null) return null;
  if (above.has(value)) return CYCLE;
  return above.size === depthMax ? TOO_DEEP : null;
}

/** A Buffer has one too, but nobody expects to get that back. */
export function hasJsonForm(value: unknown): value is { toJSON(name: string): unknown } {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return false;
  return 'toJSON' in value && typeof value.toJSON === 'function';
}

function changeByForm(value: object): Change {
  const tag = tagOf(value);
  if (tag === 'Date') return Number.isNaN(Number(value)) ? { what: 'an invalid Date', isLoss: true } : DATE;
  if (tag !== 'Object' && tag !== 'Array') return { what: withArticle(tag), isLoss: false, advice: 'store its string' };
  const what = isPlain(value) ? 'an object with toJSON' : instanceName(value);
  return { what, isLoss: false, advice: 'store what its toJSON returns' };
}

/** For a value without `toJSON`. It does not look at the parts. Null: plain data. */
export function changeOf(value: unknown): Change | null {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return null;
  if (typeof value === 'number') return Number.isFinite(value) ? null : { what: String(value), isLoss: true };
  if (value === undefined) return GAP;
  if (typeof value !== 'object')
    return { what: `a ${typeof value}`, isLoss: true, isOpaque: typeof value !== 'bigint' };
  // A database's query often is a promise only by its `then`.
  if ('then' in value && typeof value.then === 'function') return PROMISE;
  if (ArrayBuffer.isView(value)) return BYTES;
  const tag = tagOf(value);
  if (tag !== 'Object' && tag !== 'Array') return { what: withArticle(tag), isLoss: true, isOpaque: !CLONED.has(tag) };
  return isPlain(value) ? null : changeOfInstance(value);
}

function changeOfInstance(instance: object): Change {
  const what = instanceName(instance);
  if (!hasHiddenData(instance)) return { what, isLoss: false, advice: 'copy its data with a spread' };
  const advice = 'pass plain data, or give its class a toJSON';
  return { what: `${what} with private data`, isLoss: true, advice, isOpaque: true };
}

/** Whether it has data that is not in its own enumerable fields. */
function hasHiddenData(instance: object): boolean {
  const { hasMembers, hasPrivateFields } = classFactsOf(Object.getPrototypeOf(instance));
  // Drivers return rows as a subclass of Array, with facts about the query beside the items.
  if (hasPrivateFields || Array.isArray(instance)) return hasPrivateFields;
  for (const name in instance)
    if (!Object.hasOwn(instance, name) && typeof instance[name as keyof object] !== 'function') return true;
  const shown = Object.keys(instance).length;
  return Reflect.ownKeys(instance).length > shown || (shown === 0 && hasMembers);
}

/** Only its source shows that a class has private fields. */
const PRIVATE_USES = [
  // As they are written. A method and a static field are not the instance's data.
  /(?<!\b[A-Z]\w*)\.\s*#[\p{ID_Continue}$]+(?![\p{ID_Continue}$]|\s*\()/u,
  // In a WeakMap, by hand or through a compiler's helper.
  /\.get\(this\)|private_?(?:field_?)?[gs]et\d?\)?\(this\b/i,
];

/** A minifier has renamed that helper: `a(this,k)`, `k.set(this,…)` or `a(k,this)`. Only a private method is followed by `.call`. */
const MINIFIED_USE =
  /(?<![\w$.])(?:(?<map>[\w$]+)\.set\(this,|(?<helper>[\w$]+)\((?:this,(?<after>[\w$]{1,3})[,)]|(?<before>[\w$]{1,3}),this\)))(?![^()]*\)?\.call\()/g;

/** One helper adds a private field to the instance, and another reads it. So two that get the same short name give it away. */
function hasMinifiedFields(source: string): boolean {
  const helpers = new Map<string | undefined, Set<string | undefined>>();
  for (const { groups: { map, helper, after, before } = {} } of source.matchAll(MINIFIED_USE))
    helpers.getOrInsert(map ?? after ?? before, new Set()).add(helper);
  for (const parameter of /constructor\(([^)]*)/.exec(source)?.[1]?.split(/[^\w$]/) ?? []) helpers.delete(parameter);
  return helpers.values().some(({ size }) => size > 1);
}

interface ClassFacts {
  readonly hasMembers: boolean;
  readonly hasPrivateFields: boolean;
}

/** By prototype. */
const classFacts = new WeakMap<object, ClassFacts>();

function classFactsOf(prototype: object): ClassFacts {
  if (isRootPrototype(prototype)) return { hasMembers: false, hasPrivateFields: false };
  return classFacts.getOrInsertComputed(prototype, () => {
    const base = classFactsOf(Object.getPrototypeOf(prototype));
    const source = String(prototype.constructor);
    return {
      hasMembers: base.hasMembers || Reflect.ownKeys(prototype).some((name) => name !== 'constructor'),
      hasPrivateFields:
        base.hasPrivateFields || PRIVATE_USES.some((use) => use.test(source)) || hasMinifiedFields(source),
    };
  });
}

/** Another realm, such as Jest's sandbox, has its own prototypes. In each, `Array.prototype` is an array, and that of a subclass is not. */
function isPlain(value: object): boolean {
  const prototype: object | null = Object.getPrototypeOf(value);
  return prototype === null || isRootPrototype(prototype) || (Array.isArray(value) && Array.isArray(prototype));
}

function isRootPrototype(prototype: object): boolean {
  return prototype === Object.prototype || Object.getPrototypeOf(prototype) === null;
}

/** The tag also recognizes objects from another realm. */
function tagOf(value: object): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}

function instanceName(instance: object): string {
  return `an instance of ${instance.constructor?.name || 'a class'}`;
}

function withArticle(name: string): string {
  return `${/^[AEIO]/.test(name) ? 'an' : 'a'} ${name}`;
}

/** What the part is, and what to do about it. */
export function describeChange({ what, isLoss, advice }: Change): string {
  return `${what}${isLoss ? '' : ', which would not come back as one'}${advice === undefined ? '' : `: ${advice}`}`;
}
