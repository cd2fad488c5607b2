/** The parts of its input that each built-in operator reads, by the options as they were written. */

import { propertiesOf } from '../../kit/properties.ts';

type Options = Readonly<Record<string, unknown>>;

export interface ReadPart<Condition = unknown> {
  readonly part: string;
  /** The conditions before and after its own in an `all`. An event that fails one of them does not need the part. */
  readonly before: readonly Condition[];
  readonly after: readonly Condition[];
}

export const READ_PARTS = new Map<string, (options: Options) => readonly ReadPart[]>([
  ['dedupe', ({ by }) => named(by)],
  ['filter', ({ where }) => tested(where)],
  ['join', ({ left, right, by }) => [...tested(left), ...tested(right), ...named(by)]],
  ['keyBy', ({ by }) => named(by)],
  ['lookup', ({ table, by }) => [...tested(table), ...named(by)]],
  ['map', ({ subject, key, time, data }) => named(subject, key, time, Object.values(propertiesOf(data)))],
  ['route', ({ rules }) => [rules].flat().flatMap((rule) => tested(propertiesOf(rule).where))],
  ['sample', ({ by }) => named(by)],
  ['split', ({ part }) => named(part)],
  ['tee', ({ where }) => tested(where)],
  ['window', ofWindow],
]);

/** @param options  parts, or lists of them. Anything else is left out */
function named(...options: readonly unknown[]): readonly ReadPart[] {
  return options.flat().flatMap((part) => (typeof part === 'string' ? { part, before: [], after: [] } : []));
}

/** A part that is tested with `exists` is expected to be absent, and is left out. */
function tested(condition: unknown): readonly ReadPart[] {
  if (condition == null) return [];
  const { all, any: some, not, part, exists } = propertiesOf(condition);
  if (!Array.isArray(all)) return [...named(exists === undefined ? part : null), ...[some, not].flat().flatMap(tested)];
  return all.flatMap((one, at) =>
    tested(one).map(({ part, before, after }) => ({
      part,
      before: [...all.slice(0, at), ...before],
      after: [...after, ...all.slice(at + 1)],
    })),
  );
}

function ofWindow({ by, aggregates, days, months }: Options): readonly ReadPart[] {
  const rules = Object.values(propertiesOf(aggregates)).map(propertiesOf);
  const zones = [days, months].map((kind) => propertiesOf(propertiesOf(kind).timezone).part);
  return named(by, ...rules.map(({ of, take }) => [of, take]), zones);
}
