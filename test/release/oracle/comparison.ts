/** Compares what two builds have shown for one plan, and describes the first difference. */

import type { Observation } from './observations.ts';
import { type Definition, MOVES, type Move, type Plan } from './plan.ts';
import { codeOf } from './steps.ts';
import type { Seen, Tolerance } from './tolerances.ts';

const SHOWN_LINES = 3;

interface Line {
  readonly move: number;
  readonly text: string;
}

export interface Difference {
  readonly definition: string;
  readonly subject: string;
  /** The move after which the builds first differ. */
  readonly move: number;
  /** The lines of the subject before the difference, and each build's from there. */
  readonly both: readonly Line[];
  readonly release: readonly Line[];
  readonly change: readonly Line[];
}

/** One for each subject that differs, the earliest first. */
export function differencesIn(plan: Plan, seen: Seen, all: readonly Tolerance[]): Difference[] {
  const tolerances = all.map((one) => withSince(one, plan, seen));
  const release = linesOf(plan, seen.release, tolerances);
  const change = linesOf(plan, withoutSavedCalls(seen), tolerances);
  const differences = [...new Set([...release.keys(), ...change.keys()])].flatMap((name) => {
    const [old, now] = [release.get(name) ?? [], change.get(name) ?? []];
    const differs = (at: number) => old[at]?.move !== now[at]?.move || old[at]?.text !== now[at]?.text;
    const first = [...(old.length > now.length ? old : now).keys()].find(differs);
    if (first === undefined) return [];
    const [definition, subject]: [string, string] = JSON.parse(name);
    const move = Math.min(old[first]?.move ?? Infinity, now[first]?.move ?? Infinity);
    return {
      definition,
      subject,
      move,
      both: old.slice(0, first),
      release: old.slice(first),
      change: now.slice(first),
    };
  });
  return differences.sort((a, b) => a.move - b.move);
}

function withSince(tolerance: Tolerance, { definitions }: Plan, { release, change }: Seen): Tolerance {
  const { where, since, fields } = tolerance;
  if (since === undefined) return tolerance;
  const firstMoveOf = (one: Definition): number => {
    const isOwn = ({ definition }: Observation): boolean => definition === one.name;
    return since(one, { release: release.filter(isOwn), change: change.filter(isOwn) });
  };
  const firstMoves = new Map(definitions.map((one) => [one, firstMoveOf(one)]));
  return { fields, where: (one, seen) => seen.move >= (firstMoves.get(one) ?? Infinity) && where(one, seen) };
}

/** The change may call a function less often than the release, unless it is that of `tap`, which runs for its effect. */
function withoutSavedCalls({ release, change }: Seen): readonly Observation[] {
  const counts = release.filter(({ kind }) => kind === 'call count');
  return change.map((one) => {
    if (one.kind !== 'call count') return one;
    const old = counts.find(({ definition, move }) => definition === one.definition && move === one.move)?.fields ?? {};
    const saved = Object.entries(old).filter(
      ([name, count]) => !name.startsWith('look ') && Number(one.fields[name] ?? 0) < Number(count),
    );
    return { ...one, fields: { ...one.fields, ...Object.fromEntries(saved) } };
  });
}

/** By definition and subject. */
function linesOf(plan: Plan, seen: readonly Observation[], tolerances: readonly Tolerance[]): Map<string, Line[]> {
  const subjects = new Map<string, Line[]>();
  const unordered = new Set<Line[]>();
  for (const one of seen) {
    const definition = plan.definitions.find(({ name }) => name === one.definition);
    const free = tolerances.filter(({ where }) => definition && where(definition, one)).map(({ fields }) => fields);
    if (free.includes('all')) continue;
    const fields = Object.entries(one.fields).filter(([name]) => !free.flat().includes(name));
    const name = JSON.stringify([one.definition, `${one.kind}s ${one.subject}`]);
    const lines = subjects.get(name) ?? [];
    lines.push({ move: one.move, text: JSON.stringify(Object.fromEntries(fields.sort(([a], [b]) => order(a, b)))) });
    subjects.set(name, lines);
    if (one.isUnordered || free.includes('order')) unordered.add(lines);
  }
  for (const lines of unordered) lines.sort((a, b) => a.move - b.move || order(a.text, b.text));
  return subjects;
}

function order(a: string, b: string): number {
  return Number(a > b) - Number(a < b);
}

export function describe(plan: Plan, { definition, subject, both, release, change }: Difference): string[] {
  const shown = (who: string, lines: readonly Line[]) =>
    lines.slice(0, SHOWN_LINES).map(({ move, text }) => `  ${who.padEnd(8)} move ${move}: ${text}`);
  const rest = (who: string, lines: readonly Line[]) =>
    lines.length > 0 ? shown(who, lines) : [`  ${who.padEnd(8)} nothing more`];
  return [
    ...plan.definitions.filter(({ name }) => name === definition).flatMap((one) => describeDefinition(plan, one)),
    `first difference, in the ${subject}:`,
    ...shown('both', both.slice(-SHOWN_LINES)),
    ...rest('release', release),
    ...rest('change', change),
  ];
}

export function describeDefinition({ changesBuild, isKilled }: Plan, definition: Definition): string[] {
  const { name, steps, inputs, settings, moves, backlog, threads, size } = definition;
  const [first = [], second = []] = moves.map((half, at) =>
    half.map((move, own) => `${at * MOVES[0] + own + 1} ${textOf(move)}`),
  );
  const left = backlog === null ? '' : backlog.isBegun ? ' in the middle of a backlog' : ' with an unread backlog';
  return [
    `definePipeline("${name}", (from) => {`,
    ...codeOf(steps).map((line) => `  ${line}`),
    '});',
    `partitions: ${inputs.map(({ topic, partitions }) => `${partitions} in ${topic}`).join(', ')}`,
    `settings: ${JSON.stringify(settings)}; threads: ${threads.join(', then ')}; size of a large round: ${size}`,
    `moves: ${[...first, `${isKilled ? 'kill and ' : ''}${changesBuild ? 'change of the build' : 'restart'}${left}`, ...second].join('; ')}`,
  ];
}

function textOf(move: Move): string {
  if (move.type === 'setState') return `setState ${move.table} ${move.key} ${JSON.stringify(move.state)}`;
  if (move.type === 'advanceTime') return `advanceTime ${new Date(move.timeMs).toISOString()}`;
  return move.type === 'redrive' && move.isRepaired ? 'redrive while no function fails' : move.type;
}
