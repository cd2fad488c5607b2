/**
 * Which side has a topic that `events move` has copied, so that it is never read and written on both.
 *
 *     events move TOPIC   copied ──a start on Kafka──▶ switched ──`--from` or `--abort`──▶ copied
 *     events move --all   closing ──the last copy──▶ closed ──a start on the new side──▶ moved
 *                         any of the three ──`--abort` on the old side──▶ moved, the other way
 *
 * From `closing` on, a process whose configuration names the old side holds its pipelines. All moves are in one znode.
 * Every start compares it with the configuration (E110). Kafka itself stays open to other programs during a move back.
 */

import { propertiesOf } from '../../kit/properties.ts';
import { EventZnodeError, jsonBytes, parseJsonZnode } from '../topics/json-znode.ts';

export const MOVES_PATH = '/threadkeeper/moves';

const SIDES = ['log', 'kafka'] as const;
const STEPS = ['copied', 'switched', 'closing', 'closed', 'moved'] as const;

/** Named as its propagator. */
export type Side = (typeof SIDES)[number];

export interface TopicMove {
  readonly to: Side;
  readonly step: (typeof STEPS)[number];
  /** Of Kafka, without a login. */
  readonly address: string;
  /** The topic's name in Kafka. */
  readonly name: string;
}

/** By the topic's name in the event log. */
export type TopicMoves = ReadonlyMap<string, TopicMove>;
/** The side that a configuration names for each of its topics. */
export type TopicSides = ReadonlyMap<string, Side>;

/** Whether `--all` has begun the last copy, and no process has started on the new side yet. */
export function isPending({ step }: TopicMove): boolean {
  return step === 'closing' || step === 'closed';
}

/** Whether the topic in the event log refuses writes. */
export function isLogClosed({ to, step }: TopicMove): boolean {
  return to === 'kafka' ? step !== 'copied' : step !== 'moved';
}

/** Whether Kafka may have events that the topic in the event log lacks. */
export function isLogStale(move: TopicMove): boolean {
  return isLogClosed(move) && !(move.to === 'kafka' && move.step === 'closing');
}

/** The topics that the configuration still has on the side that `--all` has closed. */
export function heldTopics(moves: TopicMoves, sides: TopicSides): readonly string[] {
  return topicsWhere(moves, (move, topic) => isOfAll(move) && sides.get(topic) === otherSide(move.to));
}

/** The topics that the configuration has on the new side, although their last copy has not finished. */
export function unfinishedTopics(moves: TopicMoves, sides: TopicSides): readonly string[] {
  return topicsWhere(moves, ({ to, step }, topic) => step === 'closing' && sides.get(topic) === to);
}

/** The single topics that the configuration has in the event log again, although Kafka may have got more events since their copy. */
export function staleTopics(moves: TopicMoves, sides: TopicSides): readonly string[] {
  return topicsWhere(moves, ({ step }, topic) => step === 'switched' && sides.get(topic) === 'log');
}

/** The moves once a process runs this configuration. */
export function afterStart(moves: TopicMoves, sides: TopicSides): TopicMoves {
  const arrived = topicsWhere(moves, ({ to, step }, topic) => step === 'closed' && sides.get(topic) === to);
  const hasArrived = arrived.length > 0 && heldTopics(moves, sides).length === 0;
  return mapMoves(moves, (move, topic) => {
    if (isOfAll(move)) return move.step === 'closed' && hasArrived ? { ...move, step: 'moved' } : move;
    if (sides.get(topic) === 'log') return move;
    return sides.get(move.name) === 'kafka' ? { ...move, step: 'switched' } : move;
  });
}

/**
 * The moves after `--abort`: each topic stays where the configuration has it. Topics that it does not name return too.
 * Single topics return only in a process without pipelines, because no other can start with them on the old side.
 */
export function afterAbort(moves: TopicMoves, sides: TopicSides): TopicMoves {
  const held = new Set(heldTopics(moves, sides));
  const left = new Set([...held].map((topic) => moves.get(topic)?.to));
  return mapMoves(moves, (move, topic) => {
    if (move.step === 'switched' && sides.size === 0) return { ...move, step: 'copied' };
    const returns = sides.has(topic) ? held.has(topic) : isPending(move) || (isOfAll(move) && left.has(move.to));
    return returns ? { ...move, to: otherSide(move.to), step: 'moved' } : move;
  });
}

export function topicsWhere(moves: TopicMoves, test: (move: TopicMove, topic: string) => boolean): readonly string[] {
  return [...moves].flatMap(([topic, move]) => (test(move, topic) ? topic : []));
}

/** For messages. */
export function placeOf({ to, address }: Pick<TopicMove, 'to' | 'address'>): string {
  return to === 'kafka' ? address : 'the event log';
}

export function encodeMoves(moves: TopicMoves): Uint8Array {
  return jsonBytes(Object.fromEntries(moves));
}

/** @throws EventZnodeError */
export function parseMoves(data: Uint8Array): TopicMoves {
  const entries = data.length === 0 ? [] : Object.entries(parseJsonZnode(MOVES_PATH, data));
  return new Map(
    entries.map(([topic, value]) => {
      const { address, name, ...fields } = propertiesOf(value);
      const to = SIDES.find((side) => side === fields.to);
      const step = STEPS.find((one) => one === fields.step);
      if (to === undefined || step === undefined || typeof address !== 'string' || typeof name !== 'string')
        throw new EventZnodeError(MOVES_PATH, `it does not say where topic ${topic} has moved`);
      return [topic, { to, step, address, name }];
    }),
  );
}

function isOfAll({ step }: TopicMove): boolean {
  return step !== 'copied' && step !== 'switched';
}

function otherSide(side: Side): Side {
  return side === 'log' ? 'kafka' : 'log';
}

function mapMoves(moves: TopicMoves, change: (move: TopicMove, topic: string) => TopicMove): TopicMoves {
  return new Map(Array.from(moves, ([topic, move]) => [topic, change(move, topic)]));
}
