/** What follows from a stream's steps as a whole: their names, the rules of its clock, and whether its inputs have to be merged. */

import { ringHash } from 'threadkeeper/plugin';
import { USUAL_AHEAD_MS } from '../../core/events/operators/event-clock.ts';
import type { StepOutline } from '../../core/events/operators/step-counts.ts';
import type { Discarded } from '../../core/hooks/keyed-operators.ts';
import type { Call } from './builder.ts';
import { consumersOf, routesOf } from './deletions.ts';
import { keepingOf } from './keeping.ts';
import { type Kind, kindOf } from './kinds.ts';
import type { Routes } from './routes.ts';
import { withRowSteps } from './row-steps.ts';
import type { StepIdentity, WantedLayout } from './step-state.ts';
import { type SourcePlan, withTombstones } from './steps/from.ts';
import { checkTables } from './tables.ts';
import { takesTombstones } from './tombstones.ts';
import { checkWindows } from './window-chains.ts';
import type { Keeping } from './windows/closed-windows.ts';

export interface Node extends Call, StepIdentity {
  readonly kind: Kind;
  readonly at: number;
  readonly parents: readonly Node[];
  readonly consumers: readonly { readonly at: number; readonly side: number }[];
  /** By input: what it needs of a row that leaves. */
  readonly routes: readonly Routes[];
  /** Whether its values reach a step that gives them other keys. */
  readonly isRekeyedLater: boolean;
  /** Whether they reach a `keep`. */
  readonly isKeptLater: boolean;
  /** Null unless its values go only to tables. */
  readonly keeping: Keeping | null;
}

export interface Source {
  readonly at: number;
  readonly plan: SourcePlan;
  /** Its values are only rows of a `lookup`. They move no clock, and are never too early. */
  readonly isTable: boolean;
}

export interface Graph {
  /** Each after its inputs. */
  readonly nodes: readonly Node[];
  /** Tables first, so that a row goes before a value of the same time. */
  readonly sources: readonly Source[];
  /** The topics of the sources, each once. */
  readonly inputs: readonly string[];
  /** The inputs that only fill the rows of a `lookup`, through steps without state. No result depends on how early they are read. */
  readonly tables: readonly string[];
  readonly isMerged: boolean;
  readonly keeps: boolean;
  /** Null if no step depends on time. */
  readonly clock: {
    readonly outOfOrderMs: number;
    readonly idleMs: number | null;
    readonly aheadMs: number;
    /** The user has not set `aheadMs`. */
    readonly distrustsAhead: boolean;
  } | null;
  readonly discarded: Discarded;
}

const BEFORE_CALLS: readonly Kind[] = ['from', 'filter', 'map', 'flatMap', 'keyBy', 'tap', 'mapAsync'];

/** @throws TypeError */
export function graphOf(calls: readonly Call[]): Graph {
  const nodes = nodesOf(withRowSteps(calls));
  check(nodes);
  const sources = nodes
    .filter(({ kind }) => kind === 'from')
    .map(({ at }) => ({ at, plan: sourcePlanAt(nodes, at), isTable: isTable(nodes, at) }))
    .sort((a, b) => Number(b.isTable) - Number(a.isTable));
  const inputs = [...new Set(sources.map(({ plan }) => plan.topic))];
  const tables = inputs.filter((topic) =>
    sources.every(({ at, plan }) => plan.topic !== topic || onlyFillsRows(nodes, at)),
  );
  const stateful = nodes.filter(({ plan }) => plan.hasState);
  const rekeys = stateful.some((node) => node.plan.gathers || isRekeyed(nodes, node));
  const keeps = nodes.some(({ kind }) => kind === 'keep');
  const options = sources.map(({ plan }) => plan.options);
  const largest = (name: 'outOfOrderMs' | 'idleMs' | 'aheadMs'): number | null => {
    const given = options.flatMap((one) => one[name] ?? []);
    return given.length === 0 ? null : Math.max(...given);
  };
  const clock = {
    outOfOrderMs: largest('outOfOrderMs') ?? 0,
    idleMs: largest('idleMs'),
    aheadMs: largest('aheadMs') ?? USUAL_AHEAD_MS,
    distrustsAhead: largest('aheadMs') === null,
  };
  const [topic, second] = new Set(options.flatMap((one) => one.discarded ?? []));
  const discarded = topic ?? options.find((one) => one.discarded === null)?.discarded;
  if (second !== undefined) throw new TypeError(`it has one topic for discarded values, not ${topic} and ${second}`);
  const isMerged = inputs.length > 1 || rekeys;
  return {
    nodes,
    sources,
    inputs,
    tables,
    isMerged,
    keeps,
    clock: keeps || stateful.length > 0 ? clock : null,
    discarded,
  };
}

function sourcePlanAt(nodes: readonly Node[], at: number): SourcePlan {
  const plan = nodes[at]?.plan as SourcePlan;
  return !plan.hasOwnTime && takesTombstones(nodes, at) ? withTombstones(plan) : plan;
}

function nodesOf(calls: readonly Call[]): readonly Node[] {
  const given = calls.flatMap(({ plan }) => plan.name ?? []);
  const twice = given.find((name, at) => given.indexOf(name) < at);
  if (twice !== undefined) throw new TypeError(`two steps have the name ${twice}`);
  const invalid = given.find((name) => !/^[\w.-]+$/.test(name));
  if (invalid !== undefined)
    throw new TypeError(`expected a step's name of letters, digits and . _ -, found ${invalid}`);
  const taken = new Set(given);
  const nodes: Node[] = [];
  const routes = routesOf(calls);
  for (const [at, call] of calls.entries()) {
    const name = call.plan.name ?? freeName(call.kind, taken);
    const own = ringHash(JSON.stringify([call.kind, call.args], (_, value) => textOf(value)));
    const lineage = ringHash([own, ...call.inputs.map((input) => nodes[input]?.checksums[1])].join());
    const checksums = [own, lineage, ringHash(endsAfter(calls, at).join())];
    const parents = call.inputs.map((input) => nodes[input] as Node);
    const reached = callsFrom(calls, at).slice(1);
    const isRekeyedLater = reached.some(({ kind }) => kindOf(kind).rekeys);
    taken.add(name);
    nodes.push({
      ...call,
      at,
      name,
      isNamed: call.plan.name != null,
      checksums,
      parents,
      consumers: consumersOf(calls, at),
      routes: routes[at] ?? [],
      isRekeyedLater,
      isKeptLater: reached.some(({ kind }) => kind === 'keep'),
      keeping: keepingOf(call, reached),
    });
  }
  return nodes;
}

/** Where a step's values go. Nothing else tells apart the steps that one loop or function has made. */
function endsAfter(calls: readonly Call[], position: number): readonly string[] {
  return callsFrom(calls, position)
    .flatMap(({ kind, plan }) => (kindOf(kind).isEnd ? (plan.topic ?? '') : []))
    .sort();
}

/** A step, and then all that its values reach. */
function callsFrom(calls: readonly Call[], position: number): readonly Call[] {
  const reached = new Set([position]);
  for (const [at, { inputs }] of calls.entries()) if (inputs.some((input) => reached.has(input))) reached.add(at);
  return calls.filter((_, at) => reached.has(at));
}

function textOf(value: unknown): unknown {
  return typeof value === 'function' ? String(value) : value;
}

function freeName(kind: Kind, taken: ReadonlySet<string>): string {
  let name: string = kind;
  for (let count = 2; taken.has(name); count += 1) name = `${kind}-${count}`;
  return name;
}

function check(nodes: readonly Node[]): void {
  if (nodes.length === 0) throw new TypeError('it has no steps: begin with from(topic)');
  const open = nodes.find(({ kind, consumers }) => consumers.length === 0 && !kindOf(kind).isEnd);
  if (open !== undefined)
    throw new TypeError(`the values of step ${open.name} go nowhere: end it with to(topic) or keep()`);
  if (nodes.filter(({ plan }) => plan.table?.name === '').length > 1)
    throw new TypeError("it may have only one keep without a name. Name the others, as in keep({ name: 'days' })");
  checkWindows(nodes);
  checkOwnOutput(nodes);
  for (const call of nodes.filter(({ kind }) => kind === 'mapAsync'))
    for (const earlier of before(nodes, call).toReversed()) checkBeforeCall(earlier, call, nodes);
  checkTables(nodes);
}

/** Calls run before their event's batch, so no step before them may need the state, or give values to another step. */
function checkBeforeCall({ name, kind, consumers }: Node, call: Node, nodes: readonly Node[]): void {
  if (kind === 'merge')
    throw new TypeError(
      `step ${call.name} cannot follow step ${name}. Give each branch its own mapAsync, and merge after those`,
    );
  if (!BEFORE_CALLS.includes(kind)) {
    const advice = 'Call before that step, or write its values to a topic, and call in a second stream';
    throw new TypeError(`step ${call.name} cannot follow step ${name}, which has state. ${advice}`);
  }
  if (consumers.length > 1) {
    const takers = consumers.map(({ at }) => nodes[at]?.name).join(' and ');
    const advice = 'Branch after mapAsync, or begin the other branch with its own from(topic)';
    throw new TypeError(`step ${call.name} cannot follow a branch, and step ${name} has one, to ${takers}. ${advice}`);
  }
}

/** A stream's time cannot wait for its own events, so they would be late. */
function checkOwnOutput(nodes: readonly Node[]): void {
  const topicsOf = (wanted: Kind) => nodes.flatMap(({ kind, plan }) => (kind === wanted ? plan.topic : []));
  const own = topicsOf('from').find((topic) => topicsOf('to').includes(topic));
  const timed = nodes.find(({ kind }) => kindOf(kind).waitsForTime);
  if (own === undefined || timed === undefined) return;
  const problem = `it reads topic ${own}, which it also writes, so those events would be late for step ${timed.name}`;
  throw new TypeError(
    `${problem}. Give the steps the values themselves, or move those that read that topic into a second stream`,
  );
}

/** All steps whose values reach this one. */
function before(nodes: readonly Node[], node: Node): readonly Node[] {
  const found = new Set(node.parents);
  for (const earlier of found) for (const input of earlier.parents) found.add(input);
  return nodes.filter((one) => found.has(one));
}

/** Whether a step's values may have other keys than the events that they come from. */
export function isRekeyed(nodes: readonly Node[], node: Node): boolean {
  return before(nodes, node).some(({ kind }) => kindOf(kind).rekeys);
}

function isTable(nodes: readonly Node[], source: number): boolean {
  const reached = new Set([source]);
  let feedsRows = false;
  for (const position of reached) {
    for (const { at, side } of nodes[position]?.consumers ?? []) {
      const kind = nodes[at]?.kind ?? 'to';
      if (kind === 'lookup' && side === 1) feedsRows = true;
      else if (kindOf(kind).waitsForTime) return false;
      else reached.add(at);
    }
  }
  return feedsRows;
}

/** Whether the step is on the way from a table to its `lookup`. */
export function passesRowsOn({ nodes, sources }: Graph, node: Node): boolean {
  const earlier = before(nodes, node).map(({ at }) => at);
  return isTable(nodes, node.at) && sources.some((source) => source.isTable && earlier.includes(source.at));
}

/** Whether the topic is only a table, and its rows reach their `lookup` through `groupBy`. */
export function isGroupedTable({ nodes, sources }: Graph, topic: string): boolean {
  const readers = sources.filter(({ plan }) => plan.topic === topic);
  const groups = nodes.filter(({ kind, at }) => kind === 'groupBy' && isTable(nodes, at));
  const earlier = groups.flatMap((node) => before(nodes, node).map(({ at }) => at));
  return readers.every((source) => source.isTable) && readers.some(({ at }) => earlier.includes(at));
}

function onlyFillsRows(nodes: readonly Node[], source: number): boolean {
  const reached = new Set([source]);
  for (const position of reached) {
    for (const { at, side } of nodes[position]?.consumers ?? []) {
      const { kind, plan } = nodes[at] as Node;
      if (kind === 'lookup' && side === 1) continue;
      if (plan.hasState || kindOf(kind).isEnd) return false;
      reached.add(at);
    }
  }
  return true;
}

/** The types that the events of a step can have. Null: any. */
export function typesOf(nodes: readonly Node[], { kind, plan, inputs }: Node): readonly string[] | null {
  if (plan.type != null) return [plan.type];
  const { keepsType, ownType } = kindOf(kind);
  if (!keepsType) return ownType === undefined ? null : [ownType];
  const all = nodes.filter(({ at }) => inputs.includes(at)).map((input) => typesOf(nodes, input));
  return all.includes(null) ? null : all.flatMap((types) => types ?? []);
}

/** What each partition's list of steps has to have, beside the outlines. */
export function layoutOf({ nodes, isMerged, clock }: Graph): WantedLayout {
  const stateful = nodes.filter(({ plan }) => plan.hasState);
  const steps = stateful.map(({ kind, name, isNamed, checksums, plan: { shape } }) => {
    return { kind, name, isNamed, checksums, ...(shape && { shape }) };
  });
  const tables = nodes.filter(({ plan }) => plan.table !== undefined);
  const after = (step: Node) => nodes.flatMap((one) => (before(nodes, one).includes(step) ? one.name : []));
  return {
    isMerged,
    steps,
    tables: tables.map(({ name }) => name),
    after: new Map(nodes.map((step) => [step.name, after(step)])),
    readers: nodes.flatMap(({ kind, name, plan: { topic = '' } }) => (kind === 'from' ? { name, topic } : [])),
    aheadMs: clock?.aheadMs ?? 0,
  };
}

/** For `status`. */
export function outlinesOf({ nodes }: Graph): readonly StepOutline[] {
  return nodes.map(({ name, kind, inputs, plan: { topic, hasState = false } }) => ({
    name,
    kind,
    after: inputs.map((input) => nodes[input]?.name ?? ''),
    ...(topic !== undefined && { topic }),
    hasState,
  }));
}

/** A line for each step, for the tools. It names a step's inputs, unless that is only the step above. */
export function describeSteps({ nodes }: Graph): readonly string[] {
  return nodes.map(({ at, kind, name, isNamed, plan, inputs }) => {
    const what = plan.topic === undefined ? (isNamed ? `${kind} ${name}` : name) : `${name} ${plan.topic}`;
    const isNext = inputs.length === 0 || (inputs.length === 1 && inputs[0] === at - 1);
    return isNext ? what : `${what} (after ${inputs.map((input) => nodes[input]?.name).join(', ')})`;
  });
}
