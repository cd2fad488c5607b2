/** Counts how often some work calls the methods of a class, such as the writes of a table. */

export async function countCalls<Name extends string>(
  prototype: object,
  names: readonly Name[],
  work: () => Promise<unknown>,
): Promise<Record<Name, number>> {
  const counts = Object.fromEntries(names.map((name) => [name, 0])) as Record<Name, number>;
  const methods = names.map((name) => [name, Reflect.get(prototype, name)] as const);
  for (const [name, method] of methods)
    Reflect.set(prototype, name, function (this: unknown, ...args: unknown[]) {
      counts[name] += 1;
      return Reflect.apply(method as () => unknown, this, args);
    });
  try {
    await work();
    return counts;
  } finally {
    for (const [name, method] of methods) Reflect.set(prototype, name, method);
  }
}
