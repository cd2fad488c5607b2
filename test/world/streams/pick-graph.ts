/**
 * Picks the graphs of seeds. Each has exactly one right result, whatever the order in which its pipelines run.
 *
 * | graph | is exact because |
 * |---|---|
 * | `pickOrderedGraph` | every topic stays in the order of time. So it has to be exact through outages of any length, in which a hold gives way |
 * | `pickHeldGraph` | the hold waits for what its pipelines have put out of order |
 */

import type { Prng } from '../../simulation/prng.ts';
import type { Graph, KeyPart, MergeInput, Relay, Source, Stage, StreamPipeline, WindowKind } from '../auditor/graph.ts';

/** An event's `n` is below this. */
export const N_MAX = 100_000;
const FOREVER_MS = 1e12;
const SIZES_MS = [2000, 4000, 8000];

/** Collects a graph from its end to its sources. A pipeline is added after those that feed it. */
export class Draft {
  readonly chance: Prng;
  readonly sources: Source[] = [];
  readonly pipelines: StreamPipeline[] = [];
  readonly partitions: Record<string, number> = {};
  readonly growable: string[] = [];
  readonly disorderMs: number;

  constructor(chance: Prng) {
    this.chance = chance;
    this.disorderMs = chance.pick([0, 0, 1500]);
  }

  topic(stem: string, partitions = this.chance.pick([1, 4])): string {
    const name = `${stem}${Object.keys(this.partitions).length + 1}`;
    this.partitions[name] = partitions;
    return name;
  }

  get graph(): Graph {
    const { sources, pipelines, partitions, growable, disorderMs } = this;
    return { sources, pipelines, partitions, growable, disorderMs };
  }
}

function pickWindowKind(chance: Prng): WindowKind {
  const sizeMs = chance.pick(SIZES_MS);
  return chance.pick<WindowKind>([
    { tumbling: { sizeMs } },
    { tumbling: { sizeMs } },
    { hopping: { sizeMs, everyMs: chance.pick([sizeMs / 2, 1500]) } },
    { session: { gapMs: chance.pick([2000, 4000]) } },
  ]);
}

export function pickJoin(chance: Prng, idleMs: number | null): Extract<Stage, { type: 'join' }> {
  const unmatched = chance.pick(['none', 'left', 'right', 'both'] as const);
  return { type: 'join', withinMs: chance.pick([0, 2000, 5000]), unmatched, idleMs };
}

export function pickFilter(chance: Prng): Extract<Stage, { type: 'filter' }> {
  return { type: 'filter', above: chance.pick([0.1, 0.1, 0.5, 0.9]) * N_MAX };
}

/** One or two chains of operators with state. Each reads a source, or a merge. */
export function pickOrderedGraph(chance: Prng): Graph {
  const draft = new Draft(chance);
  for (let count = chance.pick([1, 1, 2]); count > 0; count -= 1) {
    const to = draft.topic('results');
    chance.pick([addChain, addChain, addChain, addChain, addChain, addWindowOverWindows, addStragglers])(draft, to);
  }
  return draft.graph;
}

/** One chain that reads a source of few partitions. Every other one is a hopping window, and so has panes. */
export function pickGrowingGraph(chance: Prng): Graph {
  const draft = new Draft(chance);
  const [to, name] = [draft.topic('results', 1), addSource(draft, chance.between(1, 3))];
  const hopping = { sizeMs: chance.pick(SIZES_MS), everyMs: chance.pick([500, 1500]) };
  const stages: Stage[] = chance.chance(0.5)
    ? [{ type: 'window', kind: { hopping }, idleMs: null }]
    : pickChain(draft).stages;
  draft.growable.push(name);
  draft.pipelines.push({ name, merges: [], stages, to });
  return draft.graph;
}

function addSource(draft: Draft, partitions?: number): string {
  const topic = draft.topic('source', partitions);
  draft.sources.push({ topic, hasTime: true });
  return topic;
}

export function pickAnyWindow(chance: Prng): Extract<Stage, { type: 'window' }> {
  const kind = chance.chance(0.2) ? { days: { timezone: 'Europe/Berlin' } } : pickWindowKind(chance);
  return { type: 'window', kind, idleMs: null };
}

export function pickDedupe({ chance, disorderMs }: Draft): Extract<Stage, { type: 'dedupe' }> {
  // What a dedupe has forgotten depends on the newest event of its partition.
  return { type: 'dedupe', withinMs: disorderMs > 0 ? FOREVER_MS : chance.pick([3000, 20_000, FOREVER_MS]) };
}

function pickChain(draft: Draft): { readonly stages: Stage[]; readonly needsOrder: boolean } {
  const { chance } = draft;
  const inOrder = chance.pick<Stage>([{ type: 'lookup' }, pickDedupe(draft), { type: 'tally' }]);
  const timed = chance.chance(0.3) && inOrder.type !== 'lookup' ? pickJoin(chance, null) : pickAnyWindow(chance);
  // A window after a lookup would hide its rows.
  const stages = chance.pick([[inOrder], [timed], inOrder.type === 'lookup' ? [inOrder] : [inOrder, timed]]);
  return { stages, needsOrder: stages.includes(inOrder) };
}

function addChain(draft: Draft, to: string): void {
  const { chance } = draft;
  const { stages, needsOrder } = pickChain(draft);
  // A merge may get the partitions of one publish in any order, so only a key that stays keeps its order.
  const keyed = () => !needsOrder && chance.chance(0.6) && { key: 'data.user' as const };
  const merges = Array.from({ length: chance.pick([0, 1, 2, 2]) }, () => ({ topic: addSource(draft), ...keyed() }));
  const name = merges.length === 0 ? addSource(draft) : draft.topic('merged');
  draft.growable.push(name, ...merges.map(({ topic }) => topic));
  draft.pipelines.push({ name, merges, stages, to });
}

function addStragglers(draft: Draft, to: string): void {
  const name = draft.topic('source');
  const kind = draft.chance.pick<WindowKind>([
    { tumbling: { sizeMs: 4000 } },
    { hopping: { sizeMs: 4000, everyMs: 1500 } },
  ]);
  draft.sources.push({ topic: name, hasTime: true, hasStragglers: true });
  // The auditor finds the late events by each partition's newest one, so it could not follow a watermark that moves with a growth.
  draft.growable.push(to);
  draft.pipelines.push({ name, merges: [], stages: [{ type: 'window', kind, idleMs: null }], to });
}

/** With one partition, the first window's results are in the order of their ends. */
function addWindowOverWindows(draft: Draft, to: string): void {
  const { chance } = draft;
  const [source, counts] = [addSource(draft, 1), draft.topic('counts')];
  draft.growable.push(counts);
  draft.pipelines.push(
    { name: source, merges: [], stages: [pickAnyWindow(chance)], to: counts },
    { name: draft.topic('merged'), merges: [{ topic: counts, key: 'type' }], stages: [pickAnyWindow(chance)], to },
  );
}

/** What a reader needs of the events in its topic. */
interface Need {
  /** They still have a source's data. */
  readonly isRaw: boolean;
  /** They have their true time. Otherwise a later step takes it from their data. */
  readonly hasTime: boolean;
  /** The size of the next window, if that is a tumbling one. */
  readonly nextSizeMs: number | null;
  /** How many more pipelines may stand in a row before it. */
  readonly hops: number;
}

/** No further writer or input is added beyond this, which keeps a seed cheap. */
const TOPICS_MAX = 5;

/** A window or a join, behind a random tree of handlers, filters, merges, and further windows and joins. */
export function pickHeldGraph(chance: Prng): Graph {
  const draft = new Draft(chance);
  const idleMs = chance.pick([null, 1000, 3000]);
  const stage: Stage = chance.chance(0.2)
    ? pickJoin(chance, idleMs)
    : { type: 'window', kind: pickWindowKind(chance), idleMs };
  addTimed(draft, [stage], draft.topic('results', 1), chance.pick([1, 2, 2, 3]));
  return draft.graph;
}

/** @param stages  begin with a window or a join */
function addTimed(draft: Draft, stages: readonly Stage[], to: string, hops: number): void {
  const [first] = stages;
  const nextSizeMs = first?.type === 'window' && 'tumbling' in first.kind ? first.kind.tumbling.sizeMs : null;
  const need = { isRaw: first?.type === 'join' || draft.chance.chance(0.3), hasTime: true, nextSizeMs, hops };
  addOperators(draft, stages, to, need);
}

/** Adds a pipeline that may first take the time from the data, and all that feeds it. */
function addOperators(draft: Draft, own: readonly Stage[], to: string, need: Need): void {
  const takesTime = need.isRaw && need.hasTime && draft.chance.chance(0.3);
  const stages: readonly Stage[] = takesTime ? [{ type: 'time', part: 'data.at' }, ...own] : own;
  const input = addInput(draft, own[0]?.type ?? 'map', { ...need, hasTime: need.hasTime && !takesTime });
  draft.pipelines.push({ ...input, stages, to });
}

/** Adds a pipeline's topic, and what fills it. */
function addInput(draft: Draft, stem: string, need: Need): Pick<StreamPipeline, 'name' | 'merges'> {
  const { chance } = draft;
  const name = draft.topic(stem);
  if (!chance.chance(0.3)) {
    addWriters(draft, name, need);
    return { name, merges: [] };
  }
  const merges = Array.from({ length: pickCount(draft) }, (): MergeInput => {
    const topic = draft.topic('input');
    const takesTime = need.isRaw && need.hasTime && chance.chance(0.3);
    addWriters(draft, topic, { ...need, hasTime: need.hasTime && !takesTime });
    return { topic, ...(chance.chance(0.5) && { key: keyFor(need) }), ...(takesTime && { time: 'data.at' }) };
  });
  return { name, merges };
}

function pickCount({ chance, partitions }: Draft): number {
  return Object.keys(partitions).length < TOPICS_MAX ? chance.pick([1, 1, 2]) : 1;
}

function keyFor({ isRaw }: Need): KeyPart {
  return isRaw ? 'data.user' : 'type';
}

function addWriters(draft: Draft, topic: string, need: Need): void {
  const { chance } = draft;
  if (need.hops === 0 || (draft.sources.length > 0 && chance.chance(0.5))) {
    draft.sources.push({ topic, hasTime: need.hasTime || chance.chance(0.5) });
    return;
  }
  for (let count = pickCount(draft); count > 0; count -= 1) {
    const add = chance.pick(need.isRaw ? [addRelay, addStateless] : [addRelay, addStateless, addHolder, addHolder]);
    add(draft, topic, { ...need, hops: need.hops - 1 });
  }
}

function addRelay(draft: Draft, to: string, need: Need): void {
  const { chance } = draft;
  const before = { ...need, isRaw: need.isRaw || chance.chance(0.5) };
  const relay: Relay = {
    concurrency: chance.pick([1, 4, 16]),
    waitMs: chance.pick([0, 20, 400]),
    above: chance.chance(0.7) ? 0 : pickFilter(chance).above,
    key: chance.pick([null, keyFor(before)]),
    keepsTime: need.hasTime || chance.chance(0.5),
  };
  draft.pipelines.push({ ...addInput(draft, 'relay', before), stages: [], relay, to });
}

function addStateless(draft: Draft, to: string, need: Need): void {
  const { chance } = draft;
  const before = { ...need, isRaw: need.isRaw || chance.chance(0.5) };
  const [filter, key] = [pickFilter(chance), { type: 'key', part: keyFor(before) } as const];
  addOperators(draft, chance.pick<Stage[]>([[filter], [key], [filter, key]]), to, before);
}

/** A feeder with state holds only what `idleMs` will release. */
function addHolder(draft: Draft, to: string, { nextSizeMs, hops }: Need): void {
  const { chance } = draft;
  const idleMs = chance.pick([1000, 3000]);
  const choices: Stage[][] = [[{ type: 'window', kind: pickWindowKind(chance), idleMs }], [pickJoin(chance, idleMs)]];
  if (nextSizeMs !== null) {
    // As in the guide. A window's start is older than its first event, so it must lie in the same later window.
    const sizeMs = chance.pick(SIZES_MS.filter((size) => size <= nextSizeMs));
    const window: Stage = { type: 'window', kind: { tumbling: { sizeMs } }, idleMs };
    choices.push([window, { type: 'time', part: 'data.start' }], [window]);
  }
  addTimed(draft, chance.pick(choices), to, hops);
}
