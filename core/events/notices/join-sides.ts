/**
 * Notices a side of a join that no event matches.
 *
 * A burst of one side is ordinary, because its partners may follow. So an absence counts only once events of the other side have waited
 * in vain, if neither side has events, or if the condition looks misspelt.
 */

import { nearestName } from '../../kit/nearest-name.ts';
import { propertiesOf } from '../../kit/properties.ts';
import { Absence, LAST_EVENTS } from './absence.ts';
import type { FollowNotices, Remark } from './remarks.ts';

const TYPES_MAX = 8;
const TYPE_CHARS_MAX = 100;

type Side = 'left' | 'right';

interface JoinOptions extends Readonly<Record<Side, object>> {
  readonly withinMs: number;
}

interface WatchedSide {
  readonly name: Side;
  readonly absence: Absence;
  /** The strings that its condition compares with. */
  readonly wanted: readonly string[];
  /** The time of its first miss. */
  sinceMs: number;
  isEmpty: boolean;
}

export class JoinSides {
  readonly #sides: readonly [WatchedSide, WatchedSide];
  readonly #withinMs: number;
  /** Of the first events that match neither side. */
  readonly #otherTypes = new Set<string>();
  readonly #announce: () => void;

  constructor(options: JoinOptions, follow: FollowNotices) {
    const watched = (name: Side): WatchedSide => {
      const wanted = operandsIn(JSON.parse(JSON.stringify(options[name])));
      return { name, absence: new Absence(), wanted, sinceMs: 0, isEmpty: false };
    };
    this.#sides = [watched('left'), watched('right')];
    this.#withinMs = options.withinMs;
    this.#announce = follow(this);
  }

  /** @param matched  null if the event matches neither side */
  see(matched: Side | null, type: string, timeMs: number): void {
    if (matched === null && this.#otherTypes.size < TYPES_MAX) this.#otherTypes.add(type.slice(0, TYPE_CHARS_MAX));
    for (const side of this.#sides) {
      if (side.name === matched) {
        side.absence.end();
        side.isEmpty = false;
      } else this.#miss(side, timeMs);
    }
  }

  *list(): Iterable<Remark> {
    const types = [...this.#otherTypes].join(', ');
    const others = types === '' ? '' : `. Events that match neither side have these types: ${types}`;
    for (const { name } of this.#sides.filter(({ isEmpty }) => isEmpty)) {
      const detail = `none of its ${LAST_EVENTS} is of its ${name} side, so it finds no pairs${others}`;
      yield { code: 'empty-join-side', subject: name, detail };
    }
  }

  #miss(side: WatchedSide, timeMs: number): void {
    const { absence } = side;
    absence.misses += 1;
    if (absence.misses === 1) side.sinceMs = timeMs;
    if (absence.missesLeft > 0 || side.isEmpty) return;
    const [left, right] = this.#sides;
    side.isEmpty =
      timeMs - side.sinceMs > this.#withinMs ||
      (left.absence.missesLeft <= 0 && right.absence.missesLeft <= 0) ||
      (absence.missesLeft === 0 && this.#looksMisspelt(side));
    if (side.isEmpty) this.#announce();
  }

  #looksMisspelt({ wanted }: WatchedSide): boolean {
    const types = [...this.#otherTypes];
    return wanted.some((name) => !types.includes(name) && nearestName(name, types) !== null);
  }
}

function operandsIn(condition: unknown): readonly string[] {
  const { all = [], any: some = [], is, in: among } = propertiesOf(condition);
  const own = [is, among].flat().filter((operand) => typeof operand === 'string');
  return [...own, ...[all, some].flat().flatMap(operandsIn)];
}
