/** Finds the values that do not survive JSON, which is how durable topics store `data`: a Map, for instance, becomes `{}`. */

export interface JsonChange {
  /** Names the location and the value. */
  readonly text: string;
  /** False: the value has its own JSON form, as a Date has. */
  readonly isLoss: boolean;
  /** For a loss: what JSON cannot hold. */
  readonly kind?: string;
}

const DEPTH_MAX = 200;
const CYCLE = 'a cycle';
const TOO_DEEP = { text: `: it is nested too deeply, with more than ${DEPTH_MAX} levels`, isLoss: true, kind: 'depth' };

/**
 * Returns the first loss, or else the first change, or null if readers get an equal value.
 * @param root  the value's name in the message
 */
export function jsonChangeIn(value: unknown, root: string): JsonChange | null {
  const change = value === undefined ? null : firstChangeIn(value);
  return change === null ? null : { ...change, text: root + change.text };
}

/** The first loss of each kind, such as of a Map and of a Set. */
export function jsonLossesIn(value: unknown, root: string): readonly (readonly [kind: string, text: string])[] {
  if (value === undefined || isSimple(value, 0)) return NO_LOSSES;
  const losses: (readonly [string, string])[] = [];
  const kinds: string[] = [];
  // Each search in a cycle would go round it again.
  while (!kinds.includes(CYCLE)) {
    const change = firstChangeIn(value, kinds);
    // JSON keeps deep data. A topic that does not take it refuses the event.
    if (change?.kind === undefined || change.kind === TOO_DEEP.kind) break;
    kinds.push(change.kind);
    losses.push([change.kind, root + change.text]);
  }
  return losses;
}

const NO_LOSSES = [] as const;

/** Most data is plain objects of strings and numbers. This check of them allocates nothing, and runs for every publish. */
function isSimple(value: unknown, depth: number): boolean {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null || Number.isFinite(value)) return true;
  if (typeof value !== 'object' || depth === DEPTH_MAX || Object.getPrototypeOf(value) !== Object.prototype)
    return false;
  for (const name in value) if (!isSimple(Reflect.get(value, name), depth + 1)) return false;
  return true;
}

/** @param skipped  the kinds of losses that don't count */
function changeIn(value: unknown, depth: number, skipped?: readonly string[]): JsonChange | null {
  const change = anyChangeIn(value, depth, skipped);
  return change?.kind !== undefined && skipped?.includes(change.kind) ? null : change;
}

function anyChangeIn(value: unknown, depth: number, skipped?: readonly string[]): JsonChange | null {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return null;
  if (typeof value === 'number') return Number.isFinite(value) ? null : loss(String(value));
  if (typeof value !== 'object') return loss(value === undefined ? 'undefined' : `a ${typeof value}`);
  if (depth === DEPTH_MAX) return TOO_DEEP;
  const isList = Array.isArray(value);
  const own = isList ? null : changeOfObject(value);
  if (own !== null) return own;
  let first: JsonChange | null = null;
  for (const key of isList ? value.keys() : Object.keys(value)) {
    const inner: unknown = Reflect.get(value, key);
    const change = inner === undefined && !isList ? null : changeIn(inner, depth + 1, skipped);
    if (change === null) continue;
    const placed = depth > 8 ? change : { ...change, text: `.${key}${change.text}` };
    if (change.isLoss) return placed;
    first ??= placed;
  }
  return first;
}

/** A cycle has no end, so it reaches the limit too. Only then do we ask which of the two it is. */
function firstChangeIn(whole: unknown, skipped?: readonly string[]): JsonChange | null {
  const change = changeIn(whole, 0, skipped);
  if (change?.kind !== TOO_DEEP.kind || !hasCycle(whole)) return change;
  const cycle = loss(CYCLE);
  return { ...cycle, text: change.text.replace(TOO_DEEP.text, cycle.text) };
}

function hasCycle(value: unknown): boolean {
  try {
    JSON.stringify(value);
    return false;
  } catch (error) {
    return /circular|cyclic/.test(String(error));
  }
}

function changeOfObject(value: object): JsonChange | null {
  const hasJson = 'toJSON' in value && typeof value.toJSON === 'function';
  if (!hasJson && Object.getPrototypeOf(value) === Object.prototype) return null;
  // The tag also recognizes objects from another realm, such as a test runner's.
  const kind = Object.prototype.toString.call(value).slice('[object '.length, -1);
  if (kind === 'Date' && Number.isNaN(Number(value))) return loss('an invalid Date');
  if (hasJson && !ArrayBuffer.isView(value))
    return { text: `: this ${kind} is stored in its JSON form, and the schema gets that`, isLoss: false };
  return kind === 'Object' ? null : loss(`this ${kind}`);
}

function loss(what: string): JsonChange {
  return { text: `: JSON cannot hold ${what}`, isLoss: true, kind: what };
}
