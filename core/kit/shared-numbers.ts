/**
 * V8 gives a field that has only had numbers such as times a box of its own in each object, and makes another box for each call that gets
 * the number. A field that has once had something else shares its box. So a time that is handed from object to object is allocated once.
 */

/** V8 forgets a shape that no object has. */
const SAMPLES: object[] = [];

/** Call it once for a class, with an instance that nothing else uses. */
export function shareNumbers<Name extends string>(sample: Readonly<Record<Name, number>>, ...names: Name[]): void {
  for (const name of names) Object.assign(sample, { [name]: undefined });
  SAMPLES.push(sample);
}

/** A copy of a list, whose items share their boxes too. */
export function withSharedNumbers<List extends readonly unknown[]>(list: List): List {
  const copy = [undefined, ...list];
  copy.shift();
  return copy as unknown as List;
}
